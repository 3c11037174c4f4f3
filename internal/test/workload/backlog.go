package workload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The backlog workload uses collections that are large enough to be stored as trees of pages.
const (
	backlogJobs  = 1200 // jobs in the queue at the start of a round
	backlogBatch = 60   // jobs that one script moves
	backlogMoves = 8    // scripts that each of the two consumers runs per round
	jobSize      = 120  // bytes per job
)

// An archive is a type of collection that receives the jobs from the queue.
type archive struct {
	create command // create, if not nil, is a command that prepares the archive. Its key is inserted as third word.
	add    string  // add is Lua code that adds the variable job to the archive KEYS[2].
	read   command // read is the command that returns all jobs. Its key is inserted as second word.
}

var archives = []archive{
	{add: "redis.call('HSET', KEYS[2], job, 1)", read: command{"HKEYS"}},
	{add: "redis.call('SADD', KEYS[2], job)", read: command{"SMEMBERS"}},
	{add: "redis.call('ZADD', KEYS[2], job % 7, job)", read: command{"ZRANGE", 0, -1}},
	{add: "redis.call('LPUSH', KEYS[2], job)", read: command{"LRANGE", 0, -1}},
	{create: command{"XGROUP", "CREATE", "g", 0, "MKSTREAM"}, read: command{"XRANGE", "-", "+"},
		add: "redis.call('XADD', KEYS[2], '*', 'job', job) " +
			"redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', KEYS[2], '>')"},
}

// job returns the text of job number i.
func job(i int) string { return fmt.Sprintf("%0*d", jobSize, i) }

// backlogRound checks that a queue with a large backlog delivers each job exactly once. Two consumers run a script that
// moves jobs from the queue to an archive, while readers check that every job is in exactly one of the two collections.
func backlogRound(c *client) bool {
	c.db = c.pagedDatabase()
	queue := c.key + ":queue"
	done := c.key + ":done"
	a := archives[c.rng.IntN(len(archives))]
	fill := []command{{"RPUSH", queue}}
	for i := range backlogJobs {
		fill[0] = append(fill[0], job(i))
	}
	if a.create != nil {
		fill = append(fill, slices.Insert(slices.Clone(a.create), 2, any(done)))
	}
	// Replace the previous round's archive, so that trees are also renamed and dropped during faults.
	defer func() { _, _ = c.do(c.nearby(), command{"EVAL", retireScript, 3, queue, done, "backlog:last"}) }()
	if _, err := c.do(c.home, multi(fill...)...); err != nil {
		return false
	}
	readBoth := multi(command{"LRANGE", queue, 0, -1}, slices.Insert(slices.Clone(a.read), 1, any(done)))
	check := func(both reply) (archived int) {
		archived, err := checkBacklog(both.items[0].texts(), jobsOf(both.items[1]))
		if err != nil {
			c.Fail(NotOnce, "%s, read with %v: %v", c.key, a.read[0], err)
		}
		return archived
	}
	stopReaders := c.repeat(2, func(c *client) {
		if both, err := c.do(c.nearby(), readBoth...); err == nil {
			check(both)
		}
		c.pause()
	})
	delivered, inDoubt := c.moveJobs(queue, done, a)
	stopReaders()
	both, ok := c.finalRead(readBoth...)
	if !ok {
		return false
	}
	archived := check(both)
	slices.Sort(delivered)
	switch n := len(delivered); {
	case len(slices.Compact(slices.Clone(delivered))) < n:
		c.Fail(NotOnce, "%s: a job was delivered twice", c.key)
	case n > 0 && delivered[n-1] >= job(archived):
		c.Fail(NotOnce, "%s: a delivered job is still in the queue", c.key)
	case archived > n+inDoubt*backlogBatch:
		c.Fail(WrongOutcome, "%s: %d jobs have left the queue, but %d were delivered and %d scripts are in doubt",
			c.key, archived, n, inDoubt)
	}
	return len(delivered) > 0
}

// retireScript deletes KEYS[1], and renames KEYS[2] to KEYS[3] if it exists.
const retireScript = "redis.call('DEL', KEYS[1]) " +
	"if redis.call('EXISTS', KEYS[2]) == 1 then redis.call('RENAME', KEYS[2], KEYS[3]) end"

// moveJobs runs two consumers that move jobs from the list queue to the archive done. It returns the jobs that the
// consumers received, and the number of their scripts with an unknown outcome.
func (c *client) moveJobs(queue, done string, a archive) (delivered []string, inDoubt int) {
	script := "local jobs = redis.call('LPOP', KEYS[1], ARGV[1]) or {} " +
		"for _, job in ipairs(jobs) do " + a.add + " end return jobs"
	var mu sync.Mutex
	c.spawn(2, func(c *client, _ int) {
		for range backlogMoves {
			got, err := c.do(c.nearby(), command{"EVAL", script, 2, queue, done, backlogBatch})
			mu.Lock()
			if err == nil {
				delivered = append(delivered, got.texts()...)
			} else if !refused(err) {
				inDoubt++
			}
			mu.Unlock()
			c.pause()
		}
	})()
	return delivered, inDoubt
}

// jobsOf returns the jobs in the reply to an archive's read command.
func jobsOf(r reply) (jobs []string) {
	for _, item := range r.items {
		if item.items != nil { // A stream entry has the form [ID [field value]].
			item = item.items[1].items[1]
		}
		jobs = append(jobs, item.text)
	}
	return jobs
}

// checkBacklog checks that the archive holds the first jobs in any order, and that the queue holds all other jobs in
// their original order. It returns the number of archived jobs.
func checkBacklog(queue, archived []string) (int, error) {
	all := append(slices.Sorted(slices.Values(archived)), queue...)
	if len(all) != backlogJobs {
		return len(archived), fmt.Errorf("%d queued and %d archived jobs, want %d in total", len(queue), len(archived),
			backlogJobs)
	}
	for i, text := range all {
		if n, err := strconv.Atoi(text); err != nil || n != i || len(text) != jobSize {
			return len(archived), fmt.Errorf("found job %q in place of job %d", strings.TrimLeft(text, "0"), i)
		}
	}
	return len(archived), nil
}
