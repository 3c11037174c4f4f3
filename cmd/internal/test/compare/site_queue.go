package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	queueKey      = "queue"
	smallJobBytes = 100
	largeJobBytes = 10_000
	backlog       = 200
	// queueClients producers and as many workers send queueOperations commands in total.
	queueClients    = 8
	queueOperations = 400
	// finishedJobs is the number of results that a site tries to keep. They alone exceed a limit.
	finishedJobs = maxKeys * 6 / 5
)

// A jobQueue is a list of jobs, with a ledger of what went in and out. A job is an ID, a slash and a payload.
type jobQueue struct {
	site *site

	mu       sync.Mutex     // mu guards the fields below while work runs.
	enqueued []string       // enqueued holds the IDs of the acknowledged jobs.
	received map[string]int // received counts how often each ID has come out of the queue.
	inDoubt  int            // inDoubt counts the failed commands that may have taken a job.
}

// enqueueBacklog creates the queue, with the jobs that wait before the workers start.
func (s *site) enqueueBacklog() *jobQueue {
	size := largeJobBytes
	if s.is(queue, "small") {
		size = smallJobBytes
	}
	q := &jobQueue{site: s, received: map[string]int{}}
	c, payload := s.connect(queueDB, 0), s.text(size)
	for ids := range slices.Chunk(numbered("backlog", backlog), pipelineLength) {
		q.enqueue(c, payload, ids...)
	}
	return q
}

// enqueue adds a job for each of ids, with one command. It reports whether that has succeeded.
func (q *jobQueue) enqueue(c *client, payload string, ids ...string) bool {
	push := []string{"LPUSH", queueKey}
	for _, id := range ids {
		push = append(push, id+"/"+payload)
	}
	r := c.write(jobsRefused, operation{push})[0]
	if r.err != nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.enqueued = append(q.enqueued, ids...)
	return true
}

// take takes one job, and reports whether it got one.
func (q *jobQueue) take(c *client) bool {
	r := c.write(jobsRefused, operation{{"BRPOP", queueKey, "0.1"}})[0]
	q.mu.Lock()
	defer q.mu.Unlock()
	if r.err == nil {
		q.receive(wordsOf(r.reply))
	} else if !isRefusal(r.err) {
		q.inDoubt++
	}
	return r.err == nil && r.reply != null
}

// receive records the jobs among the words of a reply.
func (q *jobQueue) receive(words []string) {
	for _, word := range words {
		if id, _, isJob := strings.Cut(word, "/"); isJob {
			q.received[id]++
		}
	}
}

// work lets producers and workers compete for a fixed number of commands. If the store serves both alike, the workers
// take one job per job that is enqueued. A client stops at its first failure, because the number of refusals would
// otherwise measure how fast they arrive.
func (q *jobQueue) work() {
	s := q.site
	payload := s.text(smallJobBytes)
	if s.is(queue, "large") {
		payload = s.text(largeJobBytes)
	}
	// Connect first, so that no client has a head start. Each producer shares its proxy with a worker.
	clients := make([]*client, 2*queueClients)
	for i := range clients {
		clients[i] = s.connect(queueDB, i/2)
		clients[i].read("PING")
	}
	waiting := len(q.enqueued)
	var started atomic.Int64
	s.meterLog(jobLogBytes, func() {
		concurrently(len(clients), func(i int) {
			for ok := true; ok; {
				number := started.Add(1)
				switch {
				case number > queueOperations:
					return
				case i%2 == 0:
					ok = q.enqueue(clients[i], payload, fmt.Sprint("job:", number))
				default:
					ok = q.take(clients[i])
				}
			}
		})
	})
	// Workers only need to keep up. A ratio above 1 means that producers were slow or refused, which is no better.
	added := max(len(q.enqueued)-waiting, 1)
	s.add(jobsTaken, min(float64(len(q.received))/float64(added), 1))
}

// audit reads the jobs that still wait, and checks that every acknowledged job is accounted for exactly once.
func (q *jobQueue) audit() {
	c := q.site.connect(queueDB, 0)
	length := c.readNumber("LLEN", queueKey)
	for first := 0; first < length; first += pipelineLength {
		q.receive(c.read("LRANGE", queueKey, fmt.Sprint(first), fmt.Sprint(first+pipelineLength-1)))
	}
	lost, repeated := q.balance()
	q.site.add(jobsLost, float64(lost))
	q.site.add(jobsRepeated, float64(repeated))
}

// balance returns how many acknowledged jobs were never received, and how many jobs were received more than once. A job
// that a failed command may have taken is not lost, because the command has counted as an error.
func (q *jobQueue) balance() (lost, repeated int) {
	for _, id := range q.enqueued {
		if q.received[id] == 0 {
			lost++
		}
	}
	for _, times := range q.received {
		if times > 1 {
			repeated++
		}
	}
	return max(lost-q.inDoubt, 0), repeated
}

// storeResults keeps finished jobs as BullMQ does by default: as hashes without a TTL, which a sorted set lists. It
// returns the keys of the acknowledged hashes.
func (s *site) storeResults() (stored []string) {
	c, value := s.connect(queueDB, 0), s.filler()
	storeResult := func(key string) operation { return operation{{"HSET", key, "result", value}} }
	for keys := range slices.Chunk(numbered("result", finishedJobs), pipelineLength) {
		index := []string{"ZADD", "completed"}
		for _, key := range keys {
			index = append(index, "0", key)
		}
		c.write(resultsRefused, operation{index})
		stored = append(stored, c.store(resultsRefused, keys, storeResult)...)
	}
	return stored
}
