package powercut

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/internal/test/ledger"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/raftstore"
)

var nodes = []string{"n1", "n2", "n3"}

// group holds keys that always change together, in one transaction or one restore.
var group = ledger.Keys("group", 40)

// A recording is what the guest did in one scenario.
type recording struct {
	scenario
	members  string         // members is the nodes' -cluster list. Its loopback addresses are free on the host too.
	ledger   *ledger.Ledger // ledger has the size of the write log as its clock.
	writeLog string         // writeLog is the path of QEMU's write log.
	empty    string         // empty is the path of an image of the disk before the first write.
	spans    []span
	purgedAt map[string]int64 // purgedAt holds the moment at which the purge of each node had succeeded.
}

// A span is the part of the write log that belongs to an activity.
type span struct {
	activity   string
	begin, end int64
}

// freeMembers returns a -cluster list that gives each of the nodes a free loopback address.
func freeMembers(t *testing.T) string {
	peers, err := procs.FreeAddresses(len(nodes))
	testutil.OK(t, err)
	return fmt.Sprintf("n1=%s,n2=%s,n3=%s", peers[0], peers[1], peers[2])
}

// flags returns a node's flags, in the guest or on the host, other than its name and its data directory. dir is the
// directory with the files of all nodes.
func (r *recording) flags(dir, node, redis string) []string {
	// With a short -raft-log-age, the nodes keep trimming and rewriting their Raft logs.
	flags := []string{"-cluster", r.members, "-redis", "IP:" + redis, "-timeout", "30s", "-slow-disk", "9s",
		"-disk-reserve", "0", "-raft-log", r.raftLog, "-raft-log-age", "3s"}
	if r.sealed {
		flags = append(flags, "-seal", filepath.Join(dir, node+".key"))
	}
	if r.large {
		flags = append(flags, "-memory-limit", "64MiB")
	}
	return flags
}

// guestFlags returns all flags of a node in the guest. dir is the directory with the files of all nodes.
func (r *recording) guestFlags(dir, node string) []string {
	// QEMU forwards the host's connections to the guest's network interface, so the Redis port cannot be on the
	// loopback. No other machine can reach the guest.
	own := []string{"-node", node, "-data", filepath.Join(dir, node), "-heartbeat", "3s", "-insecure-clients"}
	return append(own, r.flags(dir, node, fmt.Sprint(guestRedisPort+slices.Index(nodes, node)))...)
}

// read returns the values that the server at the Redis address has for all keys of the ledger.
func (r *recording) read(address string) (map[string]string, error) {
	conn, err := workload.Dial(address, replyTimeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return r.ledger.Read(conn)
}

// checkValues returns an error unless found is a possible state after a power cut at the given moment.
func (r *recording) checkValues(found map[string]string, moment int64) error {
	if slices.ContainsFunc(group, func(key string) bool { return found[key] != found[group[0]] }) {
		return errors.New("only a part of a transaction or of a restore has survived")
	}
	return r.ledger.Check(found, moment)
}

// A recorder runs activities in a guest.
type recorder struct {
	*guest
	*recording
	random *rand.Rand
	begin  int64 // begin is where the span of the current activity starts. An activity moves it past its preparations.
}

// record runs the activities of s in a new guest.
func record(t *testing.T, sys system, s scenario, random *rand.Rand) *recording {
	dir := t.TempDir()
	rec := &recording{scenario: s, members: freeMembers(t), writeLog: filepath.Join(dir, "writes"),
		empty: filepath.Join(dir, "empty")}
	rec.ledger = ledger.New(func() int64 {
		info, err := os.Stat(rec.writeLog)
		if err != nil {
			t.Error(err)
			return 0
		}
		return info.Size()
	})
	format(t, rec.empty)
	run(t, "cp", rec.empty, filepath.Join(dir, "disk"))
	// With -icount, the guest's clock counts instructions, so that a slow host does not trigger the nodes' timeouts.
	g := sys.boot(t, filepath.Join(dir, "disk"), rec.writeLog, "-icount", "shift=0")
	r := &recorder{guest: g, recording: rec, random: random}
	defer r.Kill()
	defer func() {
		if t.Failed() {
			t.Log(r.try("tail -n 30 /tmp/*.log"))
		}
	}()
	r.sh("%s", s.mount)
	if s.sealed {
		r.sh("cd /data; dc_admin seal-key n1.key -epoch 1m; cp -p n1.key n2.key; cp -p n1.key n3.key; sync")
	}
	r.perform("first-start")
	for batch := range 10 {
		r.set(ledger.RandomValues(r.random, ledger.Keys(fmt.Sprint("bulk", batch, "-"), 100), 1000))
	}
	if s.large {
		r.enlarge()
	}
	for _, name := range s.activities {
		if name != "first-start" {
			r.perform(name)
		}
	}
	return rec
}

// enlarge stores more than a quarter of the nodes' memory limit, and checks that their state files store freelists.
func (r *recorder) enlarge() {
	for batch := range 36 {
		r.set(ledger.RandomValues(r.random, ledger.Keys(fmt.Sprint("large", batch, "-"), 32), 16000))
	}
	for _, node := range nodes {
		r.poll("a stored freelist", func() bool {
			r.setGroup()
			// These bytes of a meta page hold the page number of the freelist, or ones if there is no list.
			return !strings.Contains(r.sh("od -An -tx4 -j48 -N8 /data/%s/state.db", node), "ffffffff")
		})
	}
}

// perform runs an activity, and notes its span if the scenario asks for the activity.
func (r *recorder) perform(name string) {
	started := time.Now()
	r.begin = r.ledger.Now()
	activities[name](r)
	if slices.Contains(r.activities, name) {
		r.spans = append(r.spans, span{name, r.begin, r.ledger.Now()})
	}
	r.t.Logf("recorded %s in %v; %d acknowledged writes so far", name, time.Since(started).Round(time.Second),
		r.ledger.Acknowledged())
}

// activities holds what the operator and the clients do, by name.
var activities = map[string]func(*recorder){
	"first-start": func(r *recorder) { r.start(nodes...) },
	"writes":      (*recorder).writes,
	"compact":     func(r *recorder) { r.whileWriting(func() { r.sh("%s compact", admin("n2")) }) },
	"restore":     (*recorder).restore,
	"snapshot":    (*recorder).snapshot,
	"replace":     (*recorder).replace,
	"add-ring":    (*recorder).addRing,
	"drop-ring":   (*recorder).dropRing,
	"purge":       (*recorder).purge,
}

// start starts the named nodes, and waits until they serve clients.
func (r *recorder) start(names ...string) {
	for _, node := range names {
		flags := strings.Join(r.guestFlags("/data", node), " ")
		r.sh("n=%s; dc_server %s >>/tmp/$n.log 2>&1 & echo $! >/tmp/$n.pid", node, flags)
	}
	for _, node := range names {
		r.poll(node+" to become ready", func() bool {
			r.sh("kill -0 $(cat /tmp/%s.pid)", node)
			_, err := r.try("%s check -ready", admin(node))
			return err == nil
		})
	}
	r.awaitStatus("the newest cluster level", names, func(s raftstore.Status) bool { return s.Level == s.ReadsLevel })
}

// stopFollower kills a follower other than n1, to which the recorder sends its own writes. It returns the node's name.
func (r *recorder) stopFollower() string {
	node := "n2"
	if r.status("n1").Leader == node {
		node = "n3"
	}
	r.sh("pid=$(cat /tmp/%s.pid); kill -9 $pid; while [ -e /proc/$pid/fd/0 ]; do usleep 50000; done", node)
	return node
}

// awaitTrim writes, and waits until the nodes other than stopped have deleted that write from their Raft logs. The
// stopped node then needs a snapshot.
func (r *recorder) awaitTrim(stopped string) {
	r.setGroup()
	written := r.status("n1").Applied
	others := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return node == stopped })
	r.awaitStatus("a trim of the Raft log", others, func(s raftstore.Status) bool { return s.LogFirst > written })
}

func (r *recorder) writes() {
	r.whileWriting(func() {
		for range 20 {
			r.setGroup()
		}
	})
}

// restore replaces all data with those of an earlier backup.
func (r *recorder) restore() {
	r.setGroup()
	r.sh("%s backup /tmp/backup", admin("n1"))
	saved, err := r.read(r.redis[0])
	testutil.OK(r.t, err)
	r.setGroup()
	r.set(ledger.RandomValues(r.random, append(ledger.Keys("bulk0-", 50), ledger.Keys("unsaved", 50)...), 100))
	values := ledger.SameValue(ledger.Keys("unsaved", 50), ledger.Absent)
	maps.Copy(values, saved)
	r.begin = r.ledger.Now()
	testutil.OK(r.t, r.ledger.Record(values, func() error {
		_, err := r.try("%s restore -discard /tmp/backup", admin("n2"))
		return err
	}))
}

// snapshot makes a follower that is behind install a snapshot over its state file and its Raft log.
func (r *recorder) snapshot() {
	node := r.stopFollower()
	r.awaitTrim(node)
	r.begin = r.ledger.Now()
	r.start(node)
	r.setGroup()
}

// replace makes a follower that has lost its data directory rejoin, and install a snapshot.
func (r *recorder) replace() {
	r.awaitTrim("")
	node := r.stopFollower()
	r.sh("mv /data/%s /data/lost; sync; rm -r /data/lost", node)
	r.begin = r.ledger.Now()
	r.start(node)
	r.setGroup()
}

// addRing rotates the seal key, and waits until the cluster has encrypted all records again with the new key ring. It
// copies the key file as a careful operator would: atomically and durably.
func (r *recorder) addRing() {
	r.whileWriting(func() {
		r.sh("cd /data; dc_admin seal-key n1.key -add; " +
			"for n in n2 n3; do cp -p n1.key copy; sync; mv copy $n.key; done; sync; kill -HUP $(cat /tmp/*.pid)")
		r.awaitStatus("the new key ring", nodes, daemons.OlderRingsCanGo)
	})
}

// dropRing removes the old key ring from each node's key file, as soon as the nodes no longer need it.
func (r *recorder) dropRing() {
	if !daemons.OlderRingsCanGo(r.status("n1")) {
		r.addRing()
	}
	r.begin = r.ledger.Now()
	r.sh("cd /data; old=$(dc_admin seal-key n1.key -show | awk 'NR == 2 { print $1 }'); " +
		"for key in n?.key; do dc_admin seal-key $key -drop $old; done; kill -HUP $(cat /tmp/*.pid)")
	r.awaitStatus("the old key ring to go", nodes, func(s raftstore.Status) bool {
		return len(strings.Fields(s.SealedBy)) == 1
	})
	r.setGroup()
}

func (r *recorder) setGroup() { r.set(ledger.SameValue(group, ledger.RandomValue(r.random, 200))) }

// set stores values in one transaction, through n1.
func (r *recorder) set(values map[string]string) {
	command := []string{"MSET"}
	for key, value := range values {
		command = append(command, key, value)
	}
	conn, err := workload.Dial(r.redis[0], replyTimeout)
	testutil.OK(r.t, err)
	defer conn.Close()
	testutil.OK(r.t, r.ledger.Record(values, func() error { _, err := conn.Do(command...); return err }))
}

// whileWriting calls f while a client of each node adds, overwrites and deletes keys.
func (r *recorder) whileWriting(f func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i, address := range r.redis {
		random := rand.New(rand.NewPCG(r.random.Uint64(), 0))
		clients.Go(func() {
			if err := r.keepWriting(ctx, address, nodes[i], random); err != nil {
				r.t.Errorf("the client of %s: %v", nodes[i], err)
			}
		})
	}
	f()
}

func (r *recorder) keepWriting(ctx context.Context, address, prefix string, random *rand.Rand) error {
	conn, err := workload.Dial(address, replyTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	for err == nil && ctx.Err() == nil {
		key := fmt.Sprint(prefix, "-", random.IntN(60))
		value := ledger.RandomValue(random, []int{20, 500, 6000}[random.IntN(3)])
		command := []string{"SET", key, value}
		switch kind := random.IntN(100); {
		case kind < 15:
			command, value = []string{"DEL", key}, ledger.Absent
		case kind < 40:
			key += "-" + ledger.RandomValue(random, 8)
			command[1] = key
		}
		sent := time.Now()
		err = r.ledger.Record(map[string]string{key: value}, func() error { _, err := conn.Do(command...); return err })
		// Leave the guest idle at times. Its clock crawls while it is busy, and the nodes' timers would hardly fire.
		wait.For(ctx, time.Duration(random.IntN(8))*time.Since(sent))
	}
	return err
}
