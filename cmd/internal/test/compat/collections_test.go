package compat

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A collectionType describes how to write and read one type of Redis collection.
type collectionType struct {
	key     string   // key is the Redis key of the test's collection of this type.
	add     string   // add is the command that adds elements.
	element string   // element is the format of an element's arguments. Its operand is the element's number.
	read    []string // read is the command that returns all elements, without its key.
	paged   int      // paged is a number of elements that is just enough for the collection to be stored in pages.
}

var collectionTypes = []collectionType{
	{"hash", "HSET", "field%06d value%06[1]d", []string{"HGETALL"}, 720},
	{"set", "SADD", "member%020d", []string{"SMEMBERS"}, 640},
	{"zset", "ZADD", "%d member%020[1]d", []string{"ZRANGE", "0", "-1", "WITHSCORES"}, 600},
	{"list", "RPUSH", "item%020d", []string{"LRANGE", "0", "-1"}, 700},
	{"stream", "XADD", "%d-1 field %0100[1]d", []string{"XRANGE", "-", "+"}, 160},
}

// commands returns the commands that add n elements to the collection, starting with the element number first.
func (c collectionType) commands(first, n int) (commands [][]string) {
	for i := range n {
		if i == 0 || c.add == "XADD" { // XADD takes only one entry.
			commands = append(commands, []string{c.add, c.key})
		}
		last := &commands[len(commands)-1]
		*last = append(*last, strings.Fields(fmt.Sprintf(c.element, first+i))...)
	}
	return commands
}

// readAll returns the command that reads all elements of a collection of this type.
func (c collectionType) readAll(key string) []string {
	return slices.Insert(slices.Clone(c.read), 1, key)
}

// largeCollections writes and reads one large collection of each type, through a proxy of the older version and a proxy
// of the newer version. The newer version stores such collections in pages, which a proxy of version 0.2.0 cannot read
// itself.
type largeCollections struct {
	t            *testing.T
	older, newer string         // Redis addresses of the two proxies
	sizes        map[string]int // number of elements by key; the elements are numbered from 1
}

// newLargeCollections creates the collections through the older proxy.
func newLargeCollections(t *testing.T, older, newer string) *largeCollections {
	l := &largeCollections{t: t, older: older, newer: newer, sizes: make(map[string]int)}
	for _, c := range collectionTypes {
		if c.add == "XADD" {
			l.grow(older, c, 200)
		} else {
			l.grow(older, c, 3000)
		}
	}
	return l
}

// do sends the commands to the proxy at address as one transaction, and returns the words of the response.
func (l *largeCollections) do(address string, commands ...[]string) []string {
	l.t.Helper()
	nc, err := net.Dial("tcp", address)
	testutil.OK(l.t, err)
	defer nc.Close()
	conn, response := workload.NewConn(nc, testutil.Timeout), ""
	for _, command := range slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}}) {
		if response, err = conn.Do(command...); err != nil {
			l.t.Fatalf("%s %s (older proxy: %v): %v", commands[0][0], commands[0][1], address == l.older, err)
		}
	}
	return strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(response))
}

// grow adds n elements to the collection of type c, through the proxy at address.
func (l *largeCollections) grow(address string, c collectionType, n int) {
	l.t.Helper()
	l.do(address, c.commands(l.sizes[c.key]+1, n)...)
	l.sizes[c.key] += n
}

// check verifies through both proxies that key holds the elements that were added to the collection of type c.
func (l *largeCollections) check(c collectionType, key string) {
	l.t.Helper()
	var want []string
	for i := range l.sizes[c.key] {
		words := strings.Fields(fmt.Sprintf(c.element, i+1))
		if c.add == "ZADD" { // ZRANGE returns the member before the score.
			slices.Reverse(words)
		}
		want = append(want, words...)
	}
	for _, address := range []string{l.older, l.newer} {
		got := l.do(address, c.readAll(key))
		if c.add == "HSET" || c.add == "SADD" {
			slices.Sort(got)
			slices.Sort(want)
		}
		if !slices.Equal(got, want) {
			l.t.Errorf("%s has wrong contents at %s (older proxy: %v): %d words, want %d", key, address,
				address == l.older, len(got), len(want))
		}
	}
}

// exchange adds an element to each collection through each proxy, and checks after each write that both proxies see it.
func (l *largeCollections) exchange() {
	l.t.Helper()
	for _, c := range collectionTypes {
		for _, address := range []string{l.newer, l.older, l.newer} {
			l.grow(address, c, 1)
			l.check(c, c.key)
		}
	}
}

// checkPaged checks that the older proxy can read, change, copy, rename and move collections that are stored in pages.
// Call it after all nodes have been upgraded.
func (l *largeCollections) checkPaged() {
	l.t.Helper()
	hash := collectionTypes[0]
	// HSCAN returns a collection that is stored as one value in a single reply, with the cursor 0.
	testutil.Eventually(l.t, "the newer proxy stores the hash in pages", func() bool {
		l.grow(l.newer, hash, 1)
		return l.do(l.newer, []string{"HSCAN", hash.key, "0", "COUNT", "10"})[0] != "0"
	})
	l.exchange()
	for _, c := range collectionTypes {
		l.do(l.older, []string{"COPY", c.key, "copy", "REPLACE"})
		l.do(l.older, []string{"RENAME", c.key, "renamed"})
		l.check(c, "renamed")
		l.do(l.newer, []string{"DEL", "renamed"})
		l.check(c, "copy")

		l.do(l.newer, []string{"RENAME", "copy", c.key})
		l.grow(l.newer, c, 1)
		l.do(l.older, []string{"EXPIRE", c.key, "3600"})
		l.check(c, c.key)
		l.grow(l.newer, c, 1)
		l.do(l.older, []string{"MOVE", c.key, "1"})
		l.do(l.newer, []string{"SELECT", "1"}, []string{"MOVE", c.key, "0"})
		l.check(c, c.key)
	}
}
