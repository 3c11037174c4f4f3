package resp_test

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A streamWorkload generates random commands on the stream "s". It alternates between phases in which the stream and
// its pending entries grow and phases in which they shrink.
type streamWorkload struct {
	*rand.Rand
	last int // number of the last entry added
	// approximate selects trimming with "~" instead of XDEL. Together they would depend on Redis's node boundaries.
	approximate bool
}

func streamID(n int) string { return fmt.Sprintf("%d-%d", 1+n/3, n%3) }

// id returns the ID of a random entry. It prefers recent entries, which are more likely to exist.
func (w *streamWorkload) id() string {
	return streamID(max(0, w.last+2-w.IntN(1+w.pick(20, 300, 1500))))
}

func (w *streamWorkload) pick(choices ...int) int { return choices[w.IntN(len(choices))] }

func (w *streamWorkload) oneOf(choices ...string) string { return choices[w.IntN(len(choices))] }

// ids returns scattered IDs or a run of consecutive IDs.
func (w *streamWorkload) ids() string {
	all, start, run := make([]string, w.pick(1, 3, 80)), max(0, w.last-w.IntN(800)), w.IntN(2) == 0
	for i := range all {
		if all[i] = w.id(); run {
			all[i] = streamID(start + i)
		}
	}
	return strings.Join(all, " ")
}

func (w *streamWorkload) add(options string) string {
	w.last += 1 + w.IntN(2)
	size := 1 + w.IntN(60)
	if w.IntN(100) == 0 {
		size = 5000 // larger than a page
	}
	return fmt.Sprintf("XADD s %s %s f %s", options, streamID(w.last), strings.Repeat("v", size))
}

func (w *streamWorkload) grow() (all []string) {
	for range w.pick(1, 30, 100) {
		all = append(all, w.add(""))
	}
	return all
}

func (w *streamWorkload) shrink(group, consumer string) []string {
	keep := w.pick(1, 20, 150, 600)
	switch w.IntN(6) {
	case 0:
		return []string{fmt.Sprintf("XGROUP DELCONSUMER s %s %s", group, consumer)}
	case 1:
		return []string{"XGROUP DESTROY s " + group, fmt.Sprintf("XGROUP CREATE s %s $", group)}
	case 2:
		if w.approximate {
			return []string{w.add(fmt.Sprint("MAXLEN ~ ", keep))}
		}
		return []string{"XTRIM s MINID " + w.id()}
	case 3:
		return []string{w.add(fmt.Sprint("MAXLEN ", keep))}
	}
	if !w.approximate {
		keep--
	}
	return []string{fmt.Sprint("XTRIM s MAXLEN ", keep)}
}

// next returns the next few commands.
func (w *streamWorkload) next(growing bool) []string {
	group, consumer := w.oneOf("g", "h"), w.oneOf("a", "b", "c")
	if w.IntN(4) == 0 && growing {
		return w.grow()
	} else if w.IntN(3) == 0 && !growing {
		return w.shrink(group, consumer)
	}
	count, from, to := w.pick(1, 7, 400), w.oneOf("-", w.id(), "("+w.id()), w.oneOf("+", w.id(), "("+w.id())
	// Entries are either fresh or an hour old, so that the result does not depend on the speed of the test.
	idle := w.oneOf("0", "1800000")
	read := fmt.Sprintf("XREADGROUP GROUP %s %s COUNT %d ", group, consumer, count)
	all := []string{
		fmt.Sprintf("XRANGE s %s %s COUNT %d", from, to, count),
		fmt.Sprintf("XREVRANGE s %s %s COUNT %d", to, from, count),
		fmt.Sprintf("XREAD COUNT %d STREAMS s %s", count, w.id()),
		read + "STREAMS s >",
		read + "STREAMS s >",
		read + "STREAMS s " + w.oneOf("0", w.id()),
		read + w.oneOf("NOACK STREAMS s >", "STREAMS s s > 0", "STREAMS s s > >"),
		fmt.Sprintf("XACK s %s %s", group, w.ids()),
		"XPENDING s " + group,
		fmt.Sprintf("XPENDING s %s IDLE %s %s %s %d %s", group, idle, from, to, count, w.oneOf("", consumer)),
		fmt.Sprintf("XCLAIM s %s %s %s %s %s", group, consumer, idle, w.ids(),
			w.oneOf("", "JUSTID", "IDLE 3600000", "RETRYCOUNT 300")),
		fmt.Sprintf("XCLAIM s %s %s 0 %s FORCE", group, consumer, w.ids()),
		fmt.Sprintf("XAUTOCLAIM s %s %s %s %s COUNT %d %s", group, consumer, idle, from, count, w.oneOf("", "JUSTID")),
		w.oneOf("XINFO STREAM s", "XINFO GROUPS s", "XINFO CONSUMERS s "+group, "XINFO STREAM s FULL", "XLEN s"),
		w.oneOf(fmt.Sprintf("XGROUP SETID s %s %s", group, w.id()), "XINFO STREAM s FULL COUNT 0"),
		"XDEL s " + w.ids(),
	}
	if w.approximate {
		all = all[:len(all)-1]
	}
	return []string{w.oneOf(all...)}
}

// These patterns match the parts of a normalized stream reply that depend on the clock or on Redis's radix tree.
var (
	streamTimes = regexp.MustCompile(`:\d{13}|"(idle|radix-tree-keys|radix-tree-nodes)" :\d+`)
	idleTimes   = regexp.MustCompile(`" :\d+ :`)
)

// A streamClient sends commands and returns their replies without the parts that depend on the clock.
type streamClient struct {
	t *testing.T
	c fronttest.Client
	r *bufio.Reader
}

func dialStreams(t *testing.T, addr string) streamClient {
	c := fronttest.Dial(t, addr)
	return streamClient{t, c, bufio.NewReader(c)}
}

func (c streamClient) do(lines ...string) (replies []string) {
	c.t.Helper()
	var request strings.Builder
	for _, line := range lines {
		request.WriteString(command(strings.Fields(line)...))
	}
	c.c.Send(request.String())
	for _, line := range lines {
		reply := readNormalized(c.t, c.r, strings.Fields(line))
		switch {
		case strings.HasPrefix(line, "XINFO"):
			reply = streamTimes.ReplaceAllString(reply, "$1 T")
		case strings.HasPrefix(line, "XPENDING"):
			reply = idleTimes.ReplaceAllString(reply, `" T :`)
		}
		replies = append(replies, reply)
	}
	return replies
}

func (c streamClient) want(line, want string) {
	c.t.Helper()
	if got := c.do(line)[0]; got != want {
		c.t.Fatalf("%.80s: got %.300s, want %.300s", line, got, want)
	}
}

// compareStreams runs a random workload on a server with pages and on the server at the address reference, and checks
// that the replies are the same. It also checks that the stream becomes paged and flat again, and that no page leaks.
func compareStreams(t *testing.T, reference string, seed uint64) {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	_, addr := startAt(t, resp.Config{Store: m}, "unix")
	ours, theirs := dialStreams(t, addr), dialStreams(t, reference)
	theirs.do("DEL s")
	w := &streamWorkload{Rand: rand.New(rand.NewPCG(seed, 7)), approximate: seed%2 == 1}
	lines := []string{"XGROUP CREATE s g 0 MKSTREAM", "XGROUP CREATE s h 0"}
	for step, paged, conversions := 0, false, 0; conversions < 4; step++ {
		if step == 20000 {
			t.Fatalf("seed %d: the stream changed its form only %d times", seed, conversions)
		}
		got, want := ours.do(lines...), theirs.do(lines...)
		for i := range lines {
			if got[i] != want[i] {
				at := 0
				for at < min(len(got[i]), len(want[i])) && got[i][at] == want[i][at] {
					at++
				}
				at = max(0, at-100)
				t.Fatalf("seed %d, step %d: %.200s\ngot  %.300s\nwant %.300s", seed, step, lines[i], got[i][at:],
					want[i][at:])
			}
		}
		pages, err := inspect.Of(m).ListPages(t.Context(), 0)
		testutil.OK(t, err)
		if paged != (len(pages) > 0) {
			paged, conversions = !paged, conversions+1
		}
		if step%10 == 0 {
			testutil.OK(t, storetest.CheckPages(t.Context(), m))
		}
		lines = w.next(step%300 < 180)
	}
}

// TestPagedStreamsLikeRedis compares streams that cross the paging threshold in both directions with redis-server.
func TestPagedStreamsLikeRedis(t *testing.T) {
	testutil.Large(t)
	addr := fronttest.RedisServer(t, "--stream-node-max-bytes", "0")
	if addr == "" {
		testutil.Missing(t, "redis-server 7.0.15 is not installed")
	}
	for seed := range uint64(testutil.Times(2, 40)) {
		compareStreams(t, addr, seed)
	}
}

// fill adds the entries 1-0 to n-0 to the stream "s". Each has a value of size bytes.
func (c streamClient) fill(n, size int) {
	c.t.Helper()
	lines, value := make([]string, 0, 100), strings.Repeat("v", size)
	for i := 1; i <= n; i++ {
		if lines = append(lines, fmt.Sprintf("XADD s %d f %s", i, value)); len(lines) == cap(lines) || i == n {
			c.do(lines...)
			lines = lines[:0]
		}
	}
	c.want("XLEN s", ":"+strconv.Itoa(n))
}

// TestStreamLargerThanOneValue checks that a stream of 40 MiB, which exceeds both one value and one reply, can be
// consumed by XREADGROUP without COUNT, and that trimming it frees its pages.
func TestStreamLargerThanOneValue(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	_, addr := startAt(t, resp.Config{Store: m}, "unix")
	c := dialStreams(t, addr)
	c.fill(400, 100<<10)
	c.want("XGROUP CREATE s g 0", "+OK")
	for reads := 0; c.do("XREADGROUP GROUP g c STREAMS s >")[0] != "*-1()"; reads++ {
		if reads == 10 {
			t.Fatal("XREADGROUP does not reach the end of the stream")
		}
	}
	c.want("XPENDING s g", `*4(:400 "1-0" "400-0" *1(*2("c" "400")))`)
	c.want("XTRIM s MAXLEN 1", ":399")
	testutil.OK(t, storetest.CheckPages(t.Context(), m))
	c.want("XDEL s 400", ":1")
	c.want("XGROUP DELCONSUMER s g c", ":400")
	if pages, err := inspect.Of(m).ListPages(t.Context(), 0); err != nil || len(pages) > 0 {
		t.Errorf("an empty stream has %d pages (error %v)", len(pages), err)
	}
}

// TestCopiesOfPagedStream checks that COPY, MOVE, RENAME, and DUMP with RESTORE preserve a paged stream with its
// pending entries, and that the copies are independent of the original.
func TestCopiesOfPagedStream(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, addr := startAt(t, resp.Config{Store: m}, "unix")
		c := dialStreams(t, addr)
		c.fill(600, 40)
		c.do("XGROUP CREATE s g 0", "XREADGROUP GROUP g a COUNT 300 STREAMS s >", "XREADGROUP GROUP g b STREAMS s >")
		want := c.do("XINFO STREAM s FULL COUNT 0")[0]
		payload, err := strconv.Unquote(c.do("DUMP s")[0])
		testutil.OK(t, err)
		c.c.Send(command("RESTORE", "restored", "0", payload))
		readNormalized(t, c.r, []string{"RESTORE"})
		c.do("COPY s copy", "RENAME copy renamed", "COPY s moved", "MOVE moved 1", "XTRIM s MAXLEN 300", "XACK s g 1")
		c.want("XINFO STREAM restored FULL COUNT 0", want)
		c.want("XINFO STREAM renamed FULL COUNT 0", want)
		c.want("SELECT 1", "+OK")
		c.want("XINFO STREAM moved FULL COUNT 0", want)
		testutil.OK(t, storetest.CheckPages(t.Context(), m))
	})
}

// TestStreamOfManyConsumers checks that a stream that is large only because of its consumers stays a flat value.
func TestStreamOfManyConsumers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		_, addr := startAt(t, resp.Config{Store: m}, "unix")
		c := dialStreams(t, addr)
		c.want("XGROUP CREATE s g 0 MKSTREAM", "+OK")
		c.want("XGROUP CREATECONSUMER s g "+strings.Repeat("c", 20<<10), ":1")
		records, err := m.Read(t.Context(), []store.Name{{Key: "s"}}, store.Roots)
		testutil.OK(t, err)
		if records[0].Tree != 0 {
			t.Error("the flat stream owns a tree")
		}
	})
}

// TestGroupReadWithinMemoryBudget checks that XREADGROUP without COUNT delivers a backlog in several replies if
// delivering all of it would exceed the memory budget.
func TestGroupReadWithinMemoryBudget(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	s, err := resp.New(resp.Config{Store: m, Limits: resp.Limits{RequestTimeout: testutil.Timeout}})
	testutil.OK(t, err)
	serve.Of(s).SetBudget(budget.New(8 << 20))
	l := testutil.Listen(t, "unix")
	testutil.Serve(t, l, s)
	c := dialStreams(t, l.Addr().String())
	c.fill(6000, 10)
	c.want("XGROUP CREATE s g 0", "+OK")
	for _, id := range []string{">", ">", ">", ">", ">", "0"} {
		if reply := c.do("XREADGROUP GROUP g c STREAMS s " + id)[0]; reply[0] != '*' {
			t.Fatalf("reading from %s: got %.100s", id, reply)
		}
	}
	c.want("XPENDING s g", `*4(:6000 "1-0" "6000-0" *1(*2("c" "6000")))`)
}
