package workload

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/test/lincheck"
)

// The list-append workload follows Elle (Kingsbury and Alvaro, VLDB 2021). Every appended value is unique, so the final
// contents of the lists show which transactions committed, and in which order.
const (
	appendLists   = 3
	appendClients = 4
	appendTxns    = 5 // the number of transactions that each client runs in one round
)

// appendScript appends ARGV[i] to KEYS[i], or reads that list if ARGV[i] is empty.
const appendScript = `local out = {}
for i, key in ipairs(KEYS) do
	out[i] = ARGV[i] == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, ARGV[i])
end
return out`

// A txn is one transaction of the list-append workload, with its result.
type txn struct {
	lincheck.Span
	ops     []listOp
	replies []reply // replies holds the reply to each operation, if err is nil.
	err     error
	via     string
}

// A listOp appends value to a list, or reads the list if value is empty.
type listOp struct {
	list  int
	value string
}

func (t txn) String() string {
	return fmt.Sprintf("%v-%v %s %v: %v %v", t.Call, t.Ret, t.via, t.ops, t.replies, t.err)
}

// appendRound runs concurrent transactions that append to and read several Redis lists, using MULTI or Lua scripts. It
// checks that their results are strictly serializable.
func appendRound(c *client) bool {
	began, history := time.Now(), make([]txn, appendClients*appendTxns)
	c.spawn(appendClients, func(c *client, number int) {
		for i := number * appendTxns; i < (number+1)*appendTxns; i++ {
			c.pause()
			t, e := &history[i], c.nearby()
			for j := range 1 + c.rng.IntN(4) {
				t.ops = append(t.ops, listOp{list: c.rng.IntN(appendLists)})
				if c.rng.IntN(3) > 0 {
					t.ops[j].value = fmt.Sprint(i, ".", j)
				}
			}
			t.Call = time.Since(began)
			got, err := c.do(e, listCommands(c.key, t.ops, c.rng.IntN(2) == 0)...)
			t.Ret = time.Since(began)
			t.replies = got.items
			t.err = err
			t.via = e.Name
		}
	})()
	last := txn{via: "final read"}
	for list := range appendLists {
		last.ops = append(last.ops, listOp{list: list})
	}
	last.Call = time.Since(began)
	got, ok := c.finalRead(listCommands(c.key, last.ops, false)...)
	if !ok {
		return false
	}
	last.Ret, last.replies = time.Since(began), got.items
	history = append(history, last)
	if verdict := checkAppends(history); c.Results.Verdicts.Count(verdict) {
		var lines strings.Builder
		for _, t := range history {
			fmt.Fprintf(&lines, "\n\t\t%v", t)
		}
		c.Fail(verdict, "%s:%s", c.key, &lines)
	}
	return true
}

// listCommands returns the commands for ops: one script, or a MULTI block.
func listCommands(prefix string, ops []listOp, script bool) []command {
	var block []command
	var keys, values command
	for _, op := range ops {
		key := fmt.Sprint(prefix, ":", op.list)
		keys, values = append(keys, key), append(values, op.value)
		if op.value == "" {
			block = append(block, command{"LRANGE", key, 0, -1})
		} else {
			block = append(block, command{"RPUSH", key, op.value})
		}
	}
	if script {
		return []command{slices.Concat(command{"EVAL", appendScript, len(ops)}, keys, values)}
	}
	return multi(block...)
}

// checkAppends checks a history of list transactions for strict serializability, and returns the verdict. It does so by
// checking linearizability, with each whole transaction as one call. The last transaction must have read every list
// after all other transactions had returned.
func checkAppends(history []txn) string {
	var final [appendLists][]string
	copies := map[string]int{}
	for list, r := range history[len(history)-1].replies {
		final[list] = r.texts()
		for _, value := range final[list] {
			copies[value]++
			if copies[value] > 1 {
				return WrongOutcome
			}
		}
	}
	var committed []txn
	var spans []lincheck.Span
	for _, t := range history {
		applied := slices.ContainsFunc(t.ops, func(op listOp) bool { return copies[op.value] > 0 })
		switch {
		case t.err == nil && len(t.replies) != len(t.ops):
			return NotSerializable
		case t.err == nil:
		case !applied:
			continue
		case refused(t.err):
			return WrongOutcome
		default:
			t.Ret = math.MaxInt64 // the transaction may have committed after the client gave up
		}
		committed, spans = append(committed, t), append(spans, t.Span)
	}
	// In the linearizability model, the state is just the length of each list. That suffices because lists only grow: a
	// list of length n holds the first n elements of its final contents.
	type lengths [appendLists]int
	verdict := lincheck.Search(spans, lengths{}, func(n lengths, i int) []lengths {
		t := committed[i]
		for j, op := range t.ops {
			done, next := final[op.list][:n[op.list]], final[op.list][n[op.list]:]
			if op.value == "" {
				if t.err == nil && !slices.Equal(t.replies[j].texts(), done) {
					return nil
				}
				continue
			}
			n[op.list]++
			isNextValue := len(next) > 0 && next[0] == op.value
			returnedWrongLength := t.err == nil && t.replies[j].text != strconv.Itoa(n[op.list])
			if !isNextValue || returnedWrongLength {
				return nil
			}
		}
		return []lengths{n}
	})
	if verdict == lincheck.NotLinearizable {
		return NotSerializable
	}
	return verdict
}
