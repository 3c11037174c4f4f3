package limits

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// nullReply is how workload.Conn returns a null. No value is that short.
const nullReply = "nil"

// compare checks that the cluster's number of keys in each database, and the values and expiry times of the given keys,
// match the model.
func (s *site) compare(ctx context.Context, c *siteClient, keys []*modelKey) error {
	for _, db := range s.databases() {
		if err := compareCount(ctx, c, db); err != nil {
			return err
		}
	}
	var requests []*request
	var fields []*modelKey
	for _, key := range keys {
		key.changed = false
		if key.db.isHash {
			fields = append(fields, key)
			continue
		}
		requests = append(requests, s.readValue(key), readExpiry(key))
	}
	for part := range slices.Chunk(fields, fieldsPerCommand) {
		requests = append(requests, s.readFields(part))
	}
	return c.send(ctx, requests...)
}

// changedKeys returns the keys that were written since they were last compared.
func (s *site) changedKeys() []*modelKey {
	return slices.DeleteFunc(s.allKeys(), func(k *modelKey) bool { return !k.changed })
}

func compareCount(ctx context.Context, c *siteClient, db *database) error {
	least, most := 0, 0
	for _, key := range db.keys {
		if !key.mayBeMissing() {
			least++
		}
		if key.mayExist() {
			most++
		}
	}
	command := []string{"DBSIZE"}
	if db.isHash {
		command = []string{"HLEN", hashKey}
	}
	count, err := c.readNumber(ctx, db, command...)
	if err != nil {
		return err
	}
	if count < least || count > most {
		return fmt.Errorf("%s in database %d is %d, want %d to %d", command[0], db.number, count, least, most)
	}
	return nil
}

func (s *site) readValue(key *modelKey) *request {
	check := func(reply string) error { return s.checkValue(key, reply) }
	return &request{db: key.db, command: []string{"GET", key.name}, valueBytes: key.expected().size, check: check}
}

func (s *site) readFields(fields []*modelKey) *request {
	command := []string{"HMGET", hashKey}
	for _, field := range fields {
		command = append(command, field.name)
	}
	check := func(reply string) error {
		values := strings.Fields(strings.Trim(reply, "[]"))
		if len(values) != len(fields) {
			return fmt.Errorf("got %d values for %d fields", len(values), len(fields))
		}
		for i, field := range fields {
			if err := s.checkValue(field, values[i]); err != nil {
				return err
			}
		}
		return nil
	}
	return &request{db: s.hash, command: command, check: check}
}

// checkValue returns an error unless the model allows reply as the value of key. The error does not quote the value.
func (s *site) checkValue(key *modelKey, reply string) error {
	if reply == nullReply {
		return checkMissing(key)
	}
	if !slices.ContainsFunc(key.possible, func(c content) bool { return c.exists() && s.value(c) == reply }) {
		return fmt.Errorf("%s has a wrong value of %d bytes; the model allows %+v", key.name, len(reply), key.possible)
	}
	return nil
}

func checkMissing(key *modelKey) error {
	if !key.mayBeMissing() {
		return fmt.Errorf("%s is lost; the model allows %+v", key.name, key.possible)
	}
	return nil
}

func readExpiry(key *modelKey) *request {
	check := func(reply string) error {
		expiry, err := strconv.ParseInt(reply, 10, 64)
		switch {
		case err != nil:
			return fmt.Errorf("the expiry time of %s is not a number", key.name)
		case expiry == -2: // The key does not exist.
			return checkMissing(key)
		case !slices.ContainsFunc(key.possible, func(c content) bool { return c.exists() && c.expiry == expiry }):
			return fmt.Errorf("%s expires at %d; the model allows %+v", key.name, expiry, key.possible)
		}
		return nil
	}
	return &request{db: key.db, command: []string{"PEXPIRETIME", key.name}, check: check}
}
