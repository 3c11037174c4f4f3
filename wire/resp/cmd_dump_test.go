package resp_test

import (
	"bufio"
	"bytes"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A syncClient sends one command at a time to a server and waits for each reply.
type syncClient struct {
	t *testing.T
	fronttest.Client
	r *bufio.Reader
}

func dialSync(t *testing.T, addr string) *syncClient {
	c := fronttest.Dial(t, addr)
	return &syncClient{t, c, bufio.NewReader(c)}
}

// do sends a command and returns its reply, normalized so that replies from different servers can be compared.
func (p *syncClient) do(words ...string) string {
	p.t.Helper()
	p.Send(command(words...))
	return readNormalized(p.t, p.r, words)
}

// dump returns the DUMP payload of key, or "" if the key does not exist.
func (p *syncClient) dump(key string) string {
	p.t.Helper()
	p.Send(command("DUMP", key))
	line, err := p.r.ReadString('\n')
	testutil.OK(p.t, err)
	n, err := strconv.Atoi(strings.TrimSpace(line[1:]))
	testutil.OK(p.t, err)
	if n < 0 {
		return ""
	}
	b := make([]byte, n+2)
	_, err = io.ReadFull(p.r, b)
	testutil.OK(p.t, err)
	return string(b[:n])
}

// contents maps each type name returned by TYPE to the command that reads a whole value of that type.
var contents = map[string][]string{
	"string": {"GET"}, "hash": {"HGETALL"}, "set": {"SMEMBERS"}, "list": {"LRANGE", "0", "-1"},
	"zset": {"ZRANGE", "0", "-1", "WITHSCORES"}, "stream": {"XRANGE", "-", "+"},
}

// radix matches the fields of XINFO STREAM that describe Redis's internal memory layout, which the tests ignore.
var radix = regexp.MustCompile(`"radix-tree-\w+" :\d+ `)

func (p *syncClient) contents(key string) string {
	p.t.Helper()
	kind := strings.TrimPrefix(p.do("TYPE", key), "+")
	words := contents[kind]
	if words == nil {
		return kind
	}
	all := kind + " " + p.do(append([]string{words[0], key}, words[1:]...)...)
	if kind == "stream" {
		all += radix.ReplaceAllString(p.do("XINFO", "STREAM", key), "") + p.do("XINFO", "GROUPS", key)
		for _, group := range vocabulary["G"] {
			all += strings.ReplaceAll(p.do("XPENDING", key, group), "'"+key+"'", "")
		}
	}
	return all
}

// TestDumpLikeRedis checks that DUMP and RESTORE move values intact between redis-server and this server, in both
// directions.
func TestDumpLikeRedis(t *testing.T) {
	testutil.Large(t)
	our, their := startWithRedis(t)
	ours, theirs := dialSync(t, our), dialSync(t, their)
	keys := 0
	move := func(from, to *syncClient, key string) {
		t.Helper()
		want, payload := from.contents(key), from.dump(key)
		if payload == "" {
			return
		}
		keys++
		if got := to.do("RESTORE", "moved", "0", payload, "REPLACE"); got != "+OK" {
			t.Errorf("%s: %s\n%.300q", want, got, payload)
		}
		if got := to.contents("moved"); got != want {
			t.Errorf("restored %q: got\n%.300s\nwant\n%.300s", payload, got, want)
		}
	}
	both := func(words ...string) {
		ours.do(words...)
		theirs.do(words...)
	}
	exchange := func(keys ...string) {
		t.Helper()
		for _, key := range keys {
			move(theirs, ours, key)
			move(ours, theirs, key)
		}
	}
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 5))
		both("FLUSHALL")
		for range 40 {
			both(randomCommand(r)...)
		}
		exchange(append([]string{"same"}, vocabulary["K"]...)...)
	}
	texts := []string{"", "0", "12", "13", "127", "128", "-1", "-128", "-129", "4095", "4096", "-4096", "-4097",
		"32767", "-32768", "32768", "8388607", "-8388608", "8388608", "2147483647", "-2147483648", "2147483648",
		"9223372036854775807", "-9223372036854775808", "9223372036854775808", "007", "1.50", "a\x00\r\nb"}
	for _, size := range []int{62, 63, 64, 120, 126, 127, 4095, 4096, 16370, 16377, 16378, 16383, 16384, 100000} {
		texts = append(texts, strings.Repeat("ab", size/2)+strings.Repeat("x", size%2),
			string(bytes.Repeat([]byte{byte(size)}, size)))
	}
	for _, small := range []string{"0", "1000000"} { // Cover both Redis's regular and its compact encodings.
		both("FLUSHALL")
		for _, name := range []string{"hash-max-listpack-entries", "hash-max-listpack-value",
			"zset-max-listpack-entries", "zset-max-listpack-value", "set-max-intset-entries"} {
			theirs.do("CONFIG", "SET", name, small)
		}
		for i, text := range texts {
			both("SET", "string"+strconv.Itoa(i), text)
			both("RPUSH", "list", text, text)
			both("SADD", "set", text)
			both("HSET", "hash", text, texts[len(texts)-1-i])
			both("ZADD", "zset", strconv.Itoa(i*i*i-1000)+".5", text)
			both("XADD", "stream", "1-"+strconv.Itoa(i+1), "field", text)
			for _, most := range []int64{1<<15 - 1, 1<<31 - 1, 1<<63 - 1} {
				member := strconv.FormatInt(int64(i)*most/int64(len(texts)), 10)
				both("SADD", "ints"+strconv.FormatInt(most, 10), member, strconv.Itoa(-i))
			}
			exchange("string" + strconv.Itoa(i))
		}
		exchange("list", "set", "hash", "zset", "stream", "ints32767", "ints2147483647", "ints9223372036854775807")
	}
	if keys < 500 {
		t.Errorf("moved %d keys, want at least 500", keys)
	}
}
