package workload

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// In each workload (test scenario) of this file, a single client makes all the writes that matter, so the correct reply
// to each command is known in advance.

const (
	releaseScript = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
	readScript    = "return redis.call('GET', KEYS[1])"
	slowScript    = "local n = redis.call('GET', KEYS[1]) or 0 for i = 1, 1000000 do n = n + 0 end " +
		"return redis.call('INCR', KEYS[1])"
)

// noopRound checks that a write command never acts on stale data and wrongly does nothing. For example, a DEL that
// overlooks an acknowledged SET finds no key to delete. It then commits nothing, so the conflict check at commit cannot
// catch the mistake. To provoke stale reads, other clients keep reading the same key on the same node.
func noopRound(c *client) bool {
	k := c.key
	cases := []struct {
		write, probe, noise command
		want                string
	}{
		{command{"SET", k, "v"}, command{"DEL", k}, command{"PERSIST", k}, "1"},
		{command{"SADD", k, "v"}, command{"SREM", k, "v"}, command{"SREM", k, "other"}, "1"},
		{command{"LPUSH", k, "v"}, command{"RPOP", k}, command{"LREM", k, 0, "other"}, "v"},
		{command{"SETBIT", k, 3, 1}, command{"SETBIT", k, 3, 0}, command{"SETBIT", k, 4, 0}, "1"},
		{command{"INCR", k}, command{"EXPIRE", k, 1 << 30}, command{"EVAL", releaseScript, 1, k, "other"}, "1"},
		{command{"SET", k, "v"}, command{"EVAL", readScript, 1, k}, command{"EVAL", readScript, 1, k}, "v"},
		{command{"SET", k, "v"}, command{"GETEX", k, "EX", 1 << 30}, command{"EXPIRE", k, 1 << 29}, "v"},
		{command{"SET", k, "mine", "NX"}, command{"EVAL", releaseScript, 1, k, "mine"},
			command{"EVAL", releaseScript, 1, k, "other"}, "1"},
	}
	x := cases[c.rng.IntN(len(cases))]
	defer c.repeat(2, func(c *client) { _, _ = c.do(c.home, x.noise) })()
	c.pause()
	writer := c.anywhere()
	if _, err := c.do(writer, x.write); err != nil {
		return false
	}
	got, err := c.do(c.home, x.probe)
	if err == nil && got.text != x.want {
		c.Fail(StaleResponse, "after %v at %s, %v at %s returned %q, want %q",
			x.write, writer.Name, x.probe, c.home.Name, got.text, x.want)
	}
	return err == nil
}

// handoverRound checks that a write command does not trust a read that a deposed leader has answered without a quorum
// check. Each server has a client that creates keys, which must then be found by a GETDEL at any server. A deposed
// leader blocks its clients, so the clients do not wait for each other, or for their GETDEL commands. It also checks
// that a refused SET has had no effect.
func handoverRound(c *client) bool {
	const steps = 50
	var checked atomic.Bool
	c.spawn(len(c.Endpoints), func(c *client, i int) {
		writer := c.Endpoints[i]
		for step := 0; step < steps && (step == 0 || c.ctx.Err() == nil); step++ {
			key := fmt.Sprint(c.key, ":", i, ":", step)
			if _, setErr := c.do(writer, command{"SET", key, "v"}); setErr == nil || refused(setErr) {
				wait := c.spawn(1, func(c *client, _ int) {
					at := c.anywhere()
					got, err := c.do(at, command{"GETDEL", key})
					if err != nil {
						return
					}
					checked.Store(true)
					if setErr == nil && got.text != "v" {
						c.Fail(StaleResponse, "GETDEL %s at %s missed the SET at %s", key, at.Name, writer.Name)
					} else if setErr != nil && !got.null {
						c.Fail(WrongOutcome, "SET %s at %s was applied, but %v", key, writer.Name, setErr)
					}
				})
				defer wait()
			}
			c.pause()
		}
	})()
	return checked.Load()
}

// flushRound checks that an acknowledged FLUSHDB really empties Redis database 4. It catches a server that mistakes its
// store for one that has only database 0. Such a server would acknowledge the command and do nothing.
func flushRound(c *client) bool {
	c.db = 4
	if _, err := c.do(c.anywhere(), command{"SET", c.key, "v"}); err != nil {
		return false
	}
	if _, err := c.do(c.home, command{"FLUSHDB"}); err != nil {
		return false
	}
	got, err := c.do(c.anywhere(), command{"EXISTS", c.key})
	if err == nil && got.text != "0" {
		c.Fail(OldLevel, "%s still exists after FLUSHDB at %s", c.key, c.home.Name)
	}
	return err == nil
}

// drainRound fills a Redis list and a hash, and then removes their elements step by step. It checks that the cluster
// accepts these removals even if its disks fill up meanwhile.
func drainRound(c *client) bool {
	const steps = 40
	list, hash := c.key+":list", c.key+":hash"
	push, set := command{"RPUSH", list}, command{"HSET", hash}
	for i := range steps {
		push, set = append(push, i), append(set, i, i)
	}
	if _, err := c.do(c.home, push, set); err != nil {
		return false
	}
	answered := false
	for i := range steps {
		c.pause()
		shrink := []command{{"LPOP", list}, {"BRPOP", list, 0.001}, {"LTRIM", list, 1, -1}, {"HDEL", hash, i}}[i%4]
		e := c.anywhere()
		_, err := c.do(e, shrink)
		if errors.Is(err, errFull) {
			c.Fail(CannotDrain, "%v at %s: %v", shrink, e.Name, err)
			return true
		}
		answered = answered || err == nil
	}
	return answered
}

// pipelineRound checks that pipelined Redis commands take effect in order. One pipeline writes a hash and then deletes
// a second key, which acts as a lock. So any other client that sees the lock deleted must also see the hash.
func pipelineRound(c *client) bool {
	lock, session := c.key+":lock", c.key+":session"
	if _, err := c.do(c.anywhere(), command{"SET", lock, "mine"}); err != nil {
		return false
	}
	var early atomic.Bool
	stop := c.repeat(2, func(c *client) {
		got, err := c.do(c.nearby(), multi(command{"EXISTS", lock}, command{"HEXISTS", session, "cart"})...)
		if err == nil && slices.Equal(got.texts(), []string{"0", "0"}) {
			early.Store(true)
		}
	})
	_, err := c.do(c.home, command{"HSET", session, "visits", 1}, command{"EXPIRE", session, 1 << 30},
		command{"HSET", session, "cart", 1}, command{"EVAL", releaseScript, 1, lock, "mine"})
	stop()
	// Report a violation only if the whole pipeline succeeded. If a write to the hash failed, the pipeline may
	// legitimately have deleted the lock key while the hash was incomplete.
	if err == nil && early.Load() {
		c.Fail(OutOfOrder, "%s was released before the pipeline at %s had written the session", lock, c.home.Name)
	}
	return err == nil
}

// starvationRound checks that a slow Lua script completes on one server while clients of another server keep changing
// the script's key. It reports starvation after three failures in a row. To rule out other causes, each attempt first
// runs the script on a key that no other client uses.
func starvationRound(c *client) bool {
	const attempts = 3
	others := slices.DeleteFunc(slices.Clone(c.Endpoints), func(e Endpoint) bool { return e.Name == c.home.Name })
	rival := others[c.rng.IntN(len(others))]
	defer c.repeat(3, func(c *client) { _, _ = c.do(rival, command{"INCR", c.key}) })()
	for range attempts {
		began := time.Now()
		_, err := c.do(c.home, command{"EVAL", slowScript, 1, c.key + ":quiet"})
		if err != nil || time.Since(began) > c.Timeout/10 {
			return false // inconclusive: even without contention, the script fails or is too slow
		}
		if _, err := c.do(c.home, command{"EVAL", slowScript, 1, c.key}); err == nil {
			return true
		}
	}
	c.Fail(Starved, "a script at %s failed %d times during INCRs at %s", c.home.Name, attempts, rival.Name)
	return true
}
