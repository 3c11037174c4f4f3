package resp_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// commandTemplates lists the templates for generating random Redis commands on collections. In a template:
//
//   - A placeholder, which is a key of the map vocabulary, is replaced by one of its values.
//   - A placeholder that ends in "+" is replaced by one to four values.
//   - Each part after a "|" is optional.
var commandTemplates = strings.Split(strings.TrimSpace(`
HSET K F M|F M
HMSET K F M
HSETNX K F M
HGET K F
HMGET K F+
HGETALL K
HKEYS K
HVALS K
HLEN K
HSTRLEN K F
HEXISTS K F
HDEL K F+
HINCRBY K F N
HINCRBYFLOAT K F D
HSCAN K 0|MATCH P|COUNT C
HRANDFIELD K 100|WITHVALUES
HRANDFIELD K 0 X
HRANDFIELD K x
SADD K M+
SREM K M+
SMEMBERS K
SCARD K
SISMEMBER K M
SMISMEMBER K M+
SMOVE K K M
SPOP K 100
SPOP K 0
SRANDMEMBER K 100
SSCAN K 0|MATCH P|COUNT C
SINTER K+
SUNION K+
SDIFF K+
SINTERSTORE K K+
SUNIONSTORE K K+
SDIFFSTORE K K+
SINTERCARD 2 K K|LIMIT N
SINTERCARD N K K
ZADD K D M|D M|D M
ZADD K O D M
ZADD K O O D M|D M
ZINCRBY K D M
ZSCORE K M
ZMSCORE K M+
ZCARD K
ZRANK K M
ZREVRANK K M
ZREM K M+
ZCOUNT K B B
ZADD same 0 M|0 M|0 M
ZREM same M
ZLEXCOUNT same L L
ZRANGE K N N|WITHSCORES
ZRANGE K N N|REV|WITHSCORES
ZRANGE K B B BYSCORE|REV|LIMIT N N|WITHSCORES
ZRANGE same L L BYLEX|REV|LIMIT N N|WITHSCORES
ZRANGE same N N|BYLEX|BYSCORE|LIMIT N N
ZREVRANGE K N N|WITHSCORES
ZRANGEBYSCORE K B B|WITHSCORES|LIMIT N N
ZREVRANGEBYSCORE K B B|WITHSCORES|LIMIT N N
ZRANGEBYLEX same L L|LIMIT N N|REV
ZREVRANGEBYLEX same L L|LIMIT N N
ZRANGESTORE K K N N|REV
ZRANGESTORE K K B B BYSCORE|REV|LIMIT N N
ZREMRANGEBYRANK K N N
ZREMRANGEBYSCORE K B B
ZREMRANGEBYLEX same L L
ZPOPMIN K|N
ZPOPMAX K|N
ZMPOP 2 K K E|COUNT N
ZMPOP N K K E
ZRANDMEMBER K 100|WITHSCORES
ZSCAN K 0|MATCH P|COUNT C
ZUNION 2 K K|WEIGHTS D D|AGGREGATE A|WITHSCORES
ZINTER 2 K K|WEIGHTS D D|AGGREGATE A|WITHSCORES
ZDIFF 2 K K|WITHSCORES|AGGREGATE A
ZINTERCARD 2 K K|LIMIT N
ZUNIONSTORE K 2 K K|WEIGHTS D D|AGGREGATE A
ZINTERSTORE K 2 K K|WEIGHTS D D|AGGREGATE A
ZDIFFSTORE K 2 K K|WITHSCORES
ZUNIONSTORE K N K K
LPUSH K M+
RPUSH K M+
LPUSHX K M+
RPUSHX K M+
LPOP K|N
RPOP K|N
LLEN K
LRANGE K N N
LINDEX K N
LSET K N M
LINSERT K W M M
LREM K N M
LTRIM K N N
LPOS K M|RANK I|COUNT N|MAXLEN N
LMOVE K K S S
RPOPLPUSH K K
LMPOP 2 K K S|COUNT N
XADD K T F M
XADD K T F M
XADD K T F M F M
XADD K MAXLEN V N T F M
XADD K MINID V T T F M
XADD K NOMKSTREAM MAXLEN N LIMIT N T F M
XLEN K
XRANGE K Q Q|COUNT N
XREVRANGE K Q Q|COUNT N
XDEL K T+
XTRIM K MAXLEN V N|LIMIT N
XTRIM K MINID V T
XSETID K T|ENTRIESADDED R|MAXDELETEDID T
XREAD STREAMS K K T T
XREAD COUNT N STREAMS K R
XGROUP CREATE K G R|MKSTREAM|ENTRIESREAD N
XGROUP CREATE K G R MKSTREAM
XGROUP SETID K G R|ENTRIESREAD N
XGROUP DESTROY K G
XGROUP CREATECONSUMER K G U
XGROUP DELCONSUMER K G U
XREADGROUP GROUP G U STREAMS K >
XREADGROUP GROUP G U COUNT N STREAMS K >
XREADGROUP GROUP G U NOACK STREAMS K K > R
XREADGROUP GROUP G U COUNT N STREAMS K R
XACK K G T+
XPENDING K G
XPENDING K G Q Q 0|U
XCLAIM K G U 0 T T|JUSTID|FORCE|RETRYCOUNT N|LASTID T
XCLAIM K G U 100000 T T|FORCE|JUSTID
XAUTOCLAIM K G U 0 Q|COUNT N|JUSTID
XAUTOCLAIM K G U 100000 Q|COUNT N
XINFO GROUPS K
XINFO STREAM K
TYPE K
`), "\n")

var vocabulary = map[string][]string{
	"K": strings.Fields("h s t z y l m v w none"),
	"F": strings.Fields("a b c 1 ff"),
	"M": strings.Fields("a b c d 1 2 -3 07 1.5 ab aa"),
	"N": strings.Fields("0 1 2 3 -1 -2 -3 100 -100 x 1.0 9223372036854775807 -9223372036854775808 9223372036854775808"),
	// "I" lists integer arguments. It omits math.MinInt64, because Redis's behaviour is undefined for that value as a
	// rank.
	"I": strings.Fields("0 1 2 -1 -2 100 -9223372036854775807 x"),
	"C": strings.Fields("100 0 -1 x"),
	"D": strings.Fields("0 1 2 2.5 -1 1e3 0.1 3 +inf -inf x 1e400 1.5e-7 nan 12345678901234567 3.0"),
	"B": strings.Fields("0 1 2 (1 (2 2.5 -inf +inf (3 x 1e3 inf"),
	"L": strings.Fields("- + [a (a [b (b [c a ( ["),
	"O": strings.Fields("NX XX GT LT CH INCR"),
	"E": strings.Fields("MIN MAX min LEFT"),
	"S": strings.Fields("LEFT RIGHT left MIN"),
	"W": strings.Fields("BEFORE AFTER after AT"),
	"A": strings.Fields("SUM MIN MAX AVG"),
	"P": strings.Fields("* a* ? [ab] x"),
	"X": strings.Fields("WITHVALUES WITH"),
	"T": strings.Fields("1 2-1 2-* 3 3-* 4-1 5-* 6 7-7 8-* 9 0-0 0-* x 1-x 18446744073709551616"),
	"Q": strings.Fields("- - + + 1 2 3 5-0 (2 (2-1 (3 8 x (-"),
	"R": strings.Fields("0 0 $ > 2 3 5-1 9 x"),
	"V": strings.Fields("= ~"),
	"G": strings.Fields("g g h"),
	"U": strings.Fields("c d e"),
}

// randomCommand generates a command from a random template. It usually picks keys that hold the type that the command
// expects.
func randomCommand(r *rand.Rand) []string {
	var words []string
	any := func(of string) string { return vocabulary[of][r.IntN(len(vocabulary[of]))] }
	text := commandTemplates[r.IntN(len(commandTemplates))]
	for i, part := range strings.Split(text, "|") {
		if i > 0 && r.IntN(3) > 0 {
			continue
		}
		for word := range strings.FieldsSeq(part) {
			of, several := strings.CutSuffix(word, "+")
			n := 1
			if several {
				n = 1 + r.IntN(4)
			}
			for range n {
				own := map[byte]string{'H': "h", 'S': "st", 'Z': "zys", 'L': "lm", 'R': "lm", 'X': "vw"}[text[0]]
				switch {
				case vocabulary[of] == nil || len(words) == 0:
					words = append(words, of)
				case of == "K" && own != "" && r.IntN(12) > 0:
					at := r.IntN(len(own))
					words = append(words, own[at:at+1])
				default:
					words = append(words, any(of))
				}
			}
		}
	}
	return words
}

// startWithRedis starts this package's server and a real redis-server, and returns both addresses. It calls
// testutil.Missing if redis-server is not installed.
func startWithRedis(t *testing.T) (our, their string) {
	t.Helper()
	if their = fronttest.RedisServer(t); their == "" {
		testutil.Missing(t, "redis-server 7.0.15 is not installed")
	}
	_, our = startAt(t, resp.Config{}, "unix")
	return our, their
}

// TestRandomLikeRedis checks that this server and redis-server give the same replies to random sequences of collection
// commands.
func TestRandomLikeRedis(t *testing.T) {
	testutil.Large(t)
	our, their := startWithRedis(t)
	clients := []fronttest.Client{fronttest.Dial(t, our), fronttest.Dial(t, their)}
	readers := []*bufio.Reader{bufio.NewReader(clients[0]), bufio.NewReader(clients[1])}
	different := 0
	for seed := range uint64(testutil.Times(500, 2000)) {
		r := rand.New(rand.NewPCG(seed, 3))
		all := [][]string{{"HELLO", strconv.Itoa(2 + int(seed%2))}, append([]string{"DEL", "same"}, vocabulary["K"]...)}
		for range 30 {
			all = append(all, randomCommand(r))
		}
		var ask strings.Builder
		for _, words := range all {
			ask.WriteString(command(words...))
		}
		for _, c := range clients {
			c.Send(ask.String())
		}
		same := true
		for i, words := range all {
			got, want := readNormalized(t, readers[0], words), readNormalized(t, readers[1], words)
			if i > 0 && got != want && same {
				t.Errorf("seed %d: %q\ngot  %q\nwant %q\nafter %q", seed, words, got, want, all[max(2, i-8):i])
				same = false // Report only the first difference per seed; later ones follow from it.
				if different++; different > 20 {
					t.FailNow()
				}
			}
		}
	}
}

// unordered lists the commands whose reply elements may come in any order. The value is the number of consecutive
// elements that form one item in RESP2, such as 2 for a field and its value.
var unordered = map[string]int{"HGETALL": 2, "HKEYS": 1, "HVALS": 1, "HSCAN": 2, "SMEMBERS": 1, "SSCAN": 1, "SPOP": 1,
	"SRANDMEMBER": 1, "SINTER": 1, "SUNION": 1, "SDIFF": 1, "HRANDFIELD": 1, "ZRANDMEMBER": 1}

// readNormalized reads the reply to the command words from r and returns it as text. Unordered replies are sorted, so
// that replies from different servers can be compared.
func readNormalized(t *testing.T, r *bufio.Reader, words []string) string {
	t.Helper()
	group := unordered[words[0]]
	if strings.HasSuffix(words[0], "RANDFIELD") || words[0] == "ZRANDMEMBER" {
		group = 1
		if strings.HasPrefix(words[len(words)-1], "WITH") {
			group = 2
		}
	}
	var read func(depth int) string
	read = func(depth int) string {
		line, err := r.ReadString('\n')
		testutil.OK(t, err)
		n, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
		switch line[0] {
		case '$':
			if n < 0 {
				return line
			}
			b := make([]byte, n+2)
			_, err := io.ReadFull(r, b)
			testutil.OK(t, err)
			return fmt.Sprintf("%q", b[:n])
		case '*', '~', '%':
			each := 1
			if line[0] == '%' {
				each = 2
			}
			var all []string
			for range max(n, 0) {
				one := read(depth + 1)
				for range each - 1 {
					one += " " + read(depth+1)
				}
				all = append(all, one)
			}
			if scan := strings.HasSuffix(words[0], "SCAN"); group > 0 && scan == (depth == 1) {
				if group == 2 && line[0] == '*' && len(all) > 0 && !strings.HasPrefix(all[0], "*") {
					for i := 0; i+1 < len(all); i += 2 {
						all[i/2] = all[i] + " " + all[i+1]
					}
					all = all[:len(all)/2]
				}
				slices.Sort(all)
			}
			return strings.TrimSpace(line) + "(" + strings.Join(all, " ") + ")"
		}
		return strings.TrimSpace(line)
	}
	return read(0)
}

// TestDamagedCollections checks that random commands still get a reply when the stored collections are corrupt or out
// of order.
func TestDamagedCollections(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	_, addr := startAt(t, resp.Config{Store: m}, "unix")
	p := fronttest.Dial(t, addr)
	reader := bufio.NewReader(p)
	types := map[string]wire.Type{"h": wire.TypeHash, "s": wire.TypeSet, "t": wire.TypeSet, "z": wire.TypeSortedSet,
		"y": wire.TypeSortedSet, "l": wire.TypeList, "m": wire.TypeList,
		"v": wire.TypeStream}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 4))
		var parts []wire.Part
		for key, kind := range types {
			value := []byte{1}
			for range r.IntN(12) {
				if kind == wire.TypeSortedSet {
					value = binary.BigEndian.AppendUint64(value, r.Uint64()<<(r.IntN(2)*52))
				}
				for range 1 + r.IntN(2) {
					n := r.IntN(4)
					value = append(append(value, byte(n)), "aaab"[:n]...)
				}
			}
			if r.IntN(4) == 0 {
				value[r.IntN(len(value))] = byte(r.Uint32())
			}
			parts = append(parts, wire.Part{Do: wire.DoStore, Key: []byte(key),
				Record: wire.Record{Type: kind, Value: value}})
		}
		_, err := m.Commit(t.Context(), parts)
		testutil.OK(t, err)
		var all [][]string
		var ask strings.Builder
		for range 40 {
			words := randomCommand(r)
			all = append(all, words)
			ask.WriteString(command(words...))
		}
		p.Send(ask.String())
		for _, words := range all {
			readNormalized(t, reader, words)
		}
	}
}
