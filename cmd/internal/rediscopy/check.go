package rediscopy

import (
	"errors"
	"fmt"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
)

// These errors describe a source that does not have all keys.
var (
	errSentinel = config.Hint(errors.New("the source is a Sentinel, which holds no keys"),
		`Give the address of the master, which "SENTINEL MASTERS" shows.`)
	errShard = config.Hint(errors.New("the source is one shard of a Redis Cluster, and has only a part of the keys"),
		`Run this command with -shard for each master that "CLUSTER NODES" lists. To copy, add -force from the `+
			`second master on. See from-redis.md.`)
	errStaleReplica = config.Hint(
		errors.New("the source is a replica that is not in sync with its master, so its keys may be outdated"),
		`Give the address of the master. If the master will not return, run "CONFIG SET maxmemory-policy `+
			`noeviction" and then "REPLICAOF NO ONE" on the replica.`)
)

// Check returns an error if the source has only a part of the data, or if reading a server could make it evict keys.
// It reads no values. Copy and Compare call it, unless it has already succeeded.
func (j *Job) Check() error {
	if j.sourceAtStart != nil {
		return nil
	}
	source, err := j.Source.info()
	if err != nil {
		return err
	}
	target, err := j.Target.info()
	if err != nil {
		return err
	}
	if err := j.checkMode(source); err != nil {
		return err
	}
	if err := j.checkReplication(source); err != nil {
		return err
	}
	if err := j.checkDatabases(); err != nil {
		return err
	}
	if err := j.checkMemory(j.Source, source); err != nil {
		return err
	}
	if err := j.checkMemory(j.Target, target); err != nil {
		return err
	}
	if err := j.checkClientFlags(j.Source, source); err != nil {
		return err
	}
	if err := j.checkClientFlags(j.Target, target); err != nil {
		return err
	}
	if j.leftOut, err = j.findLeftOut(source); err != nil {
		return err
	}
	j.sourceAtStart = source
	j.targetAtStart = target
	return nil
}

// checkMode returns an error if the source is a Sentinel, or is a shard although the job is not meant for one.
func (j *Job) checkMode(source info) error {
	mode := source.mode()
	if mode == "" {
		hello, err := j.Source.doOptional("HELLO", "2") // No ACL can deny this command.
		if err != nil {
			return err
		}
		mode = hello.field("mode")
	}
	switch {
	case mode == "":
		j.warn("whether the source is one shard of a Redis Cluster, because it refused INFO and HELLO")
	case mode == "sentinel":
		return errSentinel
	case mode == "cluster":
		j.Source.isClusterNode = true
		return j.checkSlots()
	case j.Shard:
		return errors.New("the source is not a part of a Redis Cluster: leave out -shard")
	}
	return nil
}

// checkSlots returns an error if the job is meant for all keys, but the source serves only some of the hash slots.
func (j *Job) checkSlots() error {
	if j.Shard {
		return nil
	}
	nodes, err := j.Source.doOptional("CLUSTER", "NODES")
	if err != nil {
		return err
	}
	for line := range strings.Lines(nodes.text) {
		// A node's line ends with its slots, followed by any slots that it is migrating.
		hasAllSlots := strings.HasSuffix(strings.TrimSpace(line), " 0-16383")
		if hasAllSlots && strings.Contains(line, " myself,") {
			return nil
		}
	}
	return errShard
}

// checkReplication returns an error if the source is a replica that is known to be outdated.
func (j *Job) checkReplication(source info) error {
	switch {
	case isStaleReplica(source):
		return errStaleReplica
	case source.isReplica():
		j.warn("whether the source, which is a replica, has received the last writes of its master")
	case source["role"] == "":
		j.warn("whether the source is an outdated replica, because it refused INFO or hides its role")
	}
	return nil
}

func isStaleReplica(state info) bool { return state.isReplica() && state["master_link_status"] != "up" }

// checkDatabases returns an error if a server lacks its database of a job with a TargetDatabase. A mistyped number
// would otherwise give a successful copy of no keys.
func (j *Job) checkDatabases() error {
	if j.TargetDatabase == nil {
		return nil
	}
	return j.selectOnBoth(j.Databases[0])
}

// recheckSource returns an error if the source has lost keys or its master since Check. A comparison cannot notice a
// key that was evicted before it was copied.
func (j *Job) recheckSource() error {
	if !j.sourceAtStart.isRedis() {
		return nil
	}
	source, err := j.Source.info()
	if err != nil {
		return err
	}
	if isStaleReplica(source) {
		return errStaleReplica
	}
	if evicted := source.number("evicted_keys") - j.sourceAtStart.number("evicted_keys"); evicted > 0 {
		return config.Hint(fmt.Errorf("the source has evicted %d keys while it was read", evicted),
			`Run "CONFIG SET maxmemory-policy noeviction" on the source. The target may have the only copy of those `+
				`keys, so read from-redis.md before you delete anything.`)
	}
	return nil
}

// warn reports something that could not be checked.
func (j *Job) warn(question string) {
	if j.Warn != nil {
		j.Warn("could not check " + question)
	}
}
