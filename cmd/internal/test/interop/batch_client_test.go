package interop

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A script in testdata/batches takes the name of a library, a port and a database number, and keeps one client of that
// library. Each line of its input is an operation, followed by keys. The value of a key is always DATABASE:KEY. For
// each line, the script prints a batchResult as one line of JSON.

// These are the operations of the scripts.
const (
	singleGet   = "get"         // reads the keys one at a time
	multiGet    = "multi-get"   // reads the keys in one call
	multiSet    = "multi-set"   // writes the keys in one call
	quietSets   = "quiet-sets"  // writes the keys without waiting for the results
	pipeline    = "pipeline"    // writes the keys in a pipeline
	transaction = "transaction" // writes the keys between MULTI and EXEC
	luaScript   = "script"      // writes the keys in a Lua script
	enqueue     = "enqueue"     // adds one job per key to Laravel's default queue, in one call

	pipelinedTransaction = "pipelined-transaction" // is like transaction, but sends all commands at once
	oversizedTransaction = "oversized-transaction" // is like transaction, with one more value that is too large
	paddedTransactions   = "padded-transactions"   // tries pipelinedTransaction with many sizes, until it succeeds
	scan                 = "scan"                  // reports the values of the keys that a whole SCAN has seen
	checkedGet           = "checked-get"           // is like multiGet, but fails if the result code is an error
	readsAfterQuietSet   = "reads-after-quiet-set" // reads the keys one at a time, in a block that begins with a write
	quietConnect         = "quiet-connect"         // is like quietSets, with a new client that has two addresses
)

// readCounts maps each batch operation that reads to the number of its keys.
var readCounts = map[string]int{
	multiGet: storedKeys, scan: storedKeys, checkedGet: singleKeys, readsAfterQuietSet: singleKeys,
}

const (
	// storedKeys is the number of keys that a multi-get reads. A server sends so many responses in several pieces, and
	// a library that stops reading too early leaves the later pieces in its connection.
	storedKeys = 1000
	// singleKeys is the number of keys that are read one at a time, and writtenKeys that of the keys of a write.
	singleKeys, writtenKeys = 5, 3
)

// A batchResult is what a library has reported to its application.
type batchResult struct {
	Values []string // the value of each key that was read, or "" for a miss
	Stored []string // the keys that were written successfully
	Error  string
}

// ownValue returns the value of key in the database db.
func ownValue(db int, key string) string { return fmt.Sprintf("%d:%s", db, key) }

// loginKeys returns the first n of the keys that storeBatchValues stores.
func loginKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint("login", i)
	}
	return keys
}

// storeBatchValues stores the keys that the scripts read, in both databases of the Redis address at.
func storeBatchValues(t *testing.T, at string) {
	for _, db := range []int{memcachedDB, redisDB} {
		command := []string{"MSET"}
		for _, key := range loginKeys(storedKeys) {
			command = append(command, key, ownValue(db, key))
		}
		_, err := redisCommandIn(at, db, command...)
		testutil.OK(t, err)
	}
}

// redisCommandIn sends one Redis command in the database db, on a new connection to the address at.
func redisCommandIn(at string, db int, command ...string) (reply string, err error) {
	conn, err := workload.Dial(at, testutil.Timeout)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := conn.Do("SELECT", strconv.Itoa(db)); err != nil {
		return "", err
	}
	return conn.Do(command...)
}

// A batchClient is a running script that sends one kind of batch operation.
type batchClient struct {
	name, operation string
	db              int
	redis           string // the address at which the test checks the script's writes
	ask             dialog
	batches         int      // the number of batches so far, which makes their keys unique
	storedInFault   []string // the keys that the library has reported as written during the last fault
}

func startBatchClient(t *testing.T, l batchLibrary, operation string, at endpoints) *batchClient {
	address := at.redis
	if l.db == memcachedDB {
		address = at.memcached
	}
	return &batchClient{name: l.name + "/" + operation, operation: operation, db: l.db, redis: at.redis,
		ask: l.startDialog(t, l.name, port(address), strconv.Itoa(l.db))}
}

// run runs an operation on keys. It fails if the script does not respond, or if a read returns another key's value.
func (c *batchClient) run(operation string, keys []string) (result batchResult, err error) {
	response, err := c.ask(operation + " " + strings.Join(keys, " "))
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal([]byte(response), &result); err != nil {
		return result, fmt.Errorf("the script printed %.200q: %w", response, err)
	}
	if len(result.Values) > len(keys) {
		return result, fmt.Errorf("%s returned %d values for %d keys", operation, len(result.Values), len(keys))
	}
	for i, value := range result.Values {
		if want := ownValue(c.db, keys[i]); value != "" && value != want {
			return result, fmt.Errorf("%s returned the wrong value: got %q, want %q", operation, value, want)
		}
	}
	return result, nil
}

// nextKeys returns the keys for the client's next batch. A write gets keys that do not exist yet.
func (c *batchClient) nextKeys() []string {
	if n, reads := readCounts[c.operation]; reads {
		return loginKeys(n)
	}
	c.batches++
	keys := make([]string, writtenKeys)
	for i := range keys {
		// Laravel's JSON would escape a slash in the name of a job.
		keys[i] = fmt.Sprintf("%s-%d-%d", strings.ReplaceAll(c.name, "/", "-"), c.batches, i)
	}
	return keys
}

// runInFault runs the client's batch operation, which may fail, and records the writes that it reports as successful.
func (c *batchClient) runInFault() error {
	result, err := c.run(c.operation, c.nextKeys())
	c.storedInFault = result.Stored
	mustReportFailure := c.operation == scan || c.operation == checkedGet
	if err == nil && mustReportFailure && slices.Contains(result.Values, "") {
		return fmt.Errorf("%s reported a failure as a missing key", c.operation)
	}
	return err
}

// checkNothingSucceeded checks that the library has reported no successful write during the last fault.
func (c *batchClient) checkNothingSucceeded() error {
	if err := c.checkStored(c.storedInFault); err != nil {
		return err
	}
	if len(c.storedInFault) > 0 {
		return fmt.Errorf("the fault did not prevent the writes of %v", c.storedInFault)
	}
	return nil
}

// checkReads checks that single reads return their own values.
func (c *batchClient) checkReads() error { return c.checkFinds(singleGet, loginKeys(singleKeys)) }

// checkWorks checks that the client's batch operation succeeds.
func (c *batchClient) checkWorks() error {
	keys := c.nextKeys()
	if _, reads := readCounts[c.operation]; reads {
		return c.checkFinds(c.operation, keys)
	}
	result, err := c.run(c.operation, keys)
	if err != nil {
		return err
	}
	mustReportKeys := c.operation != quietSets && c.operation != quietConnect
	if result.Error != "" || mustReportKeys && !slices.Equal(result.Stored, keys) {
		return fmt.Errorf("a healthy cluster stored %v of %v, with the error %q", result.Stored, keys, result.Error)
	}
	return c.checkStored(keys)
}

// checkFinds checks that a read operation returns the values of all keys.
func (c *batchClient) checkFinds(operation string, keys []string) error {
	result, err := c.run(operation, keys)
	if err != nil {
		return err
	}
	found := slices.DeleteFunc(result.Values, func(value string) bool { return value == "" })
	if len(found) != len(keys) {
		return fmt.Errorf("%s found %d of %d keys, with the error %q", operation, len(found), len(keys), result.Error)
	}
	return nil
}

// checkStored checks that the client's writes of keys have taken effect in its database.
func (c *batchClient) checkStored(keys []string) error {
	for _, key := range keys {
		command := []string{"GET", key}
		if c.operation == enqueue {
			command = []string{"LRANGE", "queues:default", "0", "-1"}
		}
		reply, err := redisCommandIn(c.redis, c.db, command...)
		if err != nil {
			return err
		}
		// A library may serialize the value, or wrap it in a job.
		if !strings.Contains(reply, ownValue(c.db, key)) {
			return fmt.Errorf("the library reported success, but the write of %s is lost", key)
		}
	}
	return nil
}
