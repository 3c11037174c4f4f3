package limits

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/data/rdb"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/wire"
)

// redisCases lists the largest inputs for each Redis command, one case per line. A line may start with several command
// names, separated by commas, and may contain several commands, separated by " ; ". A line that starts with "!" is
// expected to fail, because it exceeds the limits or for another reason. These placeholders are replaced:
//
//	STRING LIST SET HASH ZSET STREAM TEXT   a key with the largest value of that type (see fixtures)
//	OWN                                     a key that no other client uses
//	BIG                                     an argument of nearly the maximum command size
//	LONGKEY                                 a key of the maximum length
//	N*WORD,WORD                             the words repeated N times, with % replaced by the repetition number
//	LUA:NAME                                the script scripts[NAME]
//	DUMP:KEY                                the DUMP payload of a fixture
const redisCases = `
get,strlen,dump,type,ttl,pttl,expiretime,pexpiretime,bitcount,getdel,persist,getex STRING
getrange,substr STRING 0 -1
mget 7*STRING
mget,exists,touch 65000*k%
! mget 65000*STRING
lcs TEXT TEXT IDX
set,setnx,getset,append OWN BIG
getset STRING BIG
setex,psetex OWN 100000 BIG
mset 32000*k%,v
msetnx 1000*OWN%,v
msetex 1000 1000*OWN%,v NX EX 100000
delifeq STRING BIG
setrange OWN 4190000 x
! incr,decr STRING
! incrby,decrby,incrbyfloat STRING 1
getbit,bitpos STRING 0
setbit OWN 33000000 1
bitop OR OWN STRING STRING
bitfield OWN 16000*set,i64,33000000,1
bitfield_ro STRING 21000*GET,i64,33000000
pfadd OWN 65000*%
pfcount 65000*k%
pfmerge OWN 1000*k%
! pfcount STRING
wait 1 0
waitaof 1 1 0
memory|stats,memory|purge,memory|doctor,memory|malloc-stats,lastsave,lolwut
slowlog|get,slowlog|len,slowlog|reset,latency|latest,module|list,dc.ready
! command|list FILTERBY PATTERN BIG
sentinel|myid
! sentinel|masters
! sentinel|get-master-addr-by-name,sentinel|master,sentinel|replicas,sentinel|slaves,sentinel|sentinels BIG
! sentinel|ckquorum,sentinel|failover BIG
! asking,sentinel,slowlog,latency,module
del,unlink 65000*k%
del,unlink 250000*k%
del 8000*LONGKEY
rename,renamenx,copy STRING OWN
move STRING 1
dump STREAM
restore,restore-asking OWN 0 DUMP:SET
dc.flags STRING
dc.set OWN 100000 BIG 4294967295
restore OWN 0 DUMP:ZSET
restore OWN 0 DUMP:STREAM
expire,pexpire,expireat,pexpireat STRING 9000000000000
object|encoding,object|refcount,object|idletime,memory|usage SET
! object|freq SET
keys *
scan 0 COUNT 1000000
randomkey,dbsize,info,time,role,reset,quit,unwatch,command,command|count,command|list,config|resetstat
hget,hstrlen,hexists HASH 00000001
hmget,hdel HASH 65000*%
hgetdel HASH FIELDS 65000 65000*%
hgetall,hkeys,hvals,hlen HASH
hrandfield HASH -900000 WITHVALUES
hscan HASH 0
hset,hmset OWN 32000*%,v
hsetnx,hincrby,hincrbyfloat HASH f 1
sismember SET 00000001
smismember,srem SET 65000*%
smembers,scard SET
srandmember SET -2000000
! srandmember SET -9000000000
sscan SET 0
sinter,sunion,sdiff SET SET
sintercard 2 SET SET
sadd OWN 65000*%
spop SET 200000
smove SET OWN 00000001
sinterstore,sunionstore OWN SET SET
sdiffstore OWN SET none
llen LIST
lrange,ltrim LIST 1 -1
lindex LIST -1
lpos LIST 1 COUNT 0
lpush,rpush OWN 65000*%
lpushx,rpushx LIST x
lpop,rpop LIST 500000
lmpop 1 LIST LEFT COUNT 500000
blmpop 0.01 1 LIST LEFT COUNT 500000
lset LIST 0 x
linsert LIST AFTER 1 x
lrem LIST 0 1
lmove LIST OWN LEFT LEFT
blmove LIST OWN LEFT LEFT 0.01
rpoplpush LIST OWN
brpoplpush LIST OWN 0.01
blpop,brpop LIST 0.01
sort,sort_ro LIST LIMIT 0 10
sort SET BY nosort STORE OWN
sort_ro SET BY nosort LIMIT 0 60000 GET k*
! sort LIST BY nosort LIMIT 0 20000 GET string*
! sort SET BY nosort LIMIT 0 30 30000*GET,# STORE OWN
zscore,zrank,zrevrank ZSET 00000001
zmscore,zrem ZSET 65000*%
zcard ZSET
zcount,zrangebyscore,zremrangebyscore ZSET -inf +inf
zrevrangebyscore ZSET +inf -inf WITHSCORES
zlexcount,zrangebylex,zremrangebylex ZSET - +
zrevrangebylex ZSET + -
zrange,zrevrange ZSET 0 -1 WITHSCORES
zremrangebyrank ZSET 0 1000
zrangestore OWN ZSET 0 -1
zrandmember ZSET -900000 WITHSCORES
zscan ZSET 0
zadd OWN 32000*1,%
zincrby ZSET 1 00000001
zpopmin,zpopmax ZSET 100000
zmpop 1 ZSET MIN COUNT 100000
bzmpop 0.01 1 ZSET MIN COUNT 100000
bzpopmin,bzpopmax ZSET 0.01
zunion,zinter,zdiff,zintercard 2 ZSET SET
zunionstore,zinterstore,zdiffstore OWN 2 ZSET ZSET
xlen,xinfo|groups STREAM
xrange STREAM - +
xrevrange STREAM + -
xadd OWN * 32000*%,v
xdel STREAM 65000*%
xtrim STREAM MAXLEN 20000
xsetid STREAM 9000000
xread STREAMS 7*STREAM 7*0
xreadgroup GROUP g c STREAMS STREAM 0
xack STREAM g 65000*%
xpending STREAM g - + 1000000
xclaim STREAM g d 0 65000*%
xautoclaim STREAM g d 0 0 COUNT 100000
xgroup|create STREAM OWN 0
xgroup|setid STREAM g 0
xgroup|destroy STREAM g
xgroup|createconsumer,xgroup|delconsumer STREAM g OWN
xinfo|stream STREAM FULL COUNT 0
xinfo|consumers STREAM g
eval,eval_ro LUA:strings 0
eval_ro LUA:tables 1 SET
eval_ro LUA:encoders 0
eval_ro LUA:garbage 0
eval_ro LUA:recursion 0
eval_ro LUA:arguments 0 65000*%
! eval LUA:bitmaps 1 OWN
! eval LUA:copies 2 STRING OWN
! eval LUA:endless 0
script|load LUA:long
! evalsha,evalsha_ro 0000000000000000000000000000000000000000 0 BIG
script|exists 65000*%
script|flush,function|flush,function|stats,function|list
! script|kill,function|kill,function|dump,readonly,readwrite,discard,exec
function|load REPLACE LUA:library
function|load REPLACE LUA:library ; fcall f 0
function|load REPLACE LUA:library ; fcall_ro f 0
! function|delete,function|restore,cluster,select,auth,hello BIG
multi ; set OWN BIG ; set OWN BIG ; set OWN BIG ; exec
multi ; get STRING ; get STRING ; get STRING ; command ; exec
! multi ; setbit OWN 33000000 1 ; copy OWN a ; copy OWN b ; copy OWN c ; copy OWN d ; copy OWN e ; exec
watch 30000*k%
ping,echo,config|get BIG
command|info,command|docs 65000*zrevrangebyscore
command|getkeys,command|getkeysandflags mget 65000*k%
! client|setname,client|reply,client|unblock,client|no-evict,acl|cat BIG
! client|setinfo,config|set lib-name BIG
client|getname,client|id,client|info,client|list,acl|whoami
acl|help,function|help,xgroup|help,xinfo|help
publish,spublish OWN BIG
! subscribe,psubscribe,ssubscribe,client|tracking,client|caching,client|kill,pubsub BIG
unsubscribe,punsubscribe,sunsubscribe,pubsub|channels,pubsub|shardchannels,pubsub|numsub,pubsub|shardnumsub BIG
pubsub|numpat,client|getredir,client|trackinginfo
! acl,client,config,function,memory,object,script,xgroup,xinfo BIG
flushdb,flushall
`

var scripts = map[string]string{
	"strings":   "local t = {} for i = 1, 20 do t[i] = string.rep('x', 1e6) .. i end return t[1]",
	"tables":    "return #redis.call('SMEMBERS', KEYS[1])",
	"encoders":  "local t = {string.rep('x', 4e6)} return #cjson.decode(cjson.encode(t)) + #cmsgpack.pack(t)",
	"garbage":   "local s = string.rep('x', 1e6) for i = 1, 300 do local t = {s .. i} end",
	"recursion": "local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end return f(16000)",
	"arguments": "return ARGV",
	"bitmaps":   "for i = 1, 1000 do redis.call('SETBIT', KEYS[1] .. i, 33000000, 1) end",
	"copies":    "for i = 1, 1000 do redis.call('COPY', KEYS[1], KEYS[2] .. i, 'REPLACE') end",
	"endless":   "local s = 'x' while true do s = s .. s end",
	"long":      "local OWN " + strings.Repeat("f(a) ", 12000),
	"library": "#!lua name=l\nlocal function g() " + strings.Repeat("f(a) ", 12000) + "end " +
		"redis.register_function{function_name='f', flags={'no-writes'}, " +
		"callback=function() return #string.rep('x', 2e7) end}",
}

// fixtures returns the largest value of each Redis type, keyed by its placeholder in redisCases.
var fixtures = sync.OnceValue(func() map[string]wire.Record {
	members := func(kind wire.Type, n int, format string) wire.Record {
		all := make([]collection.Element, n)
		for i := range all {
			all[i].Key = fmt.Appendf(nil, format, i)
			if kind == wire.TypeList {
				all[i].Key = all[i].Key[len(all[i].Key)-1:]
			}
		}
		return wire.Record{Type: kind, Value: collection.Make(kind, all)}
	}
	stream, group := new(collection.Stream), &collection.Group{Name: []byte("g")}
	consumer, _ := group.Consumer([]byte("c"), true)
	for i := range uint64(35000) { // about the most entries that RESTORE accepts
		stream.Add(collection.ID{MS: i + 1}, [][]byte{[]byte("f"), []byte("v")})
		group.Add(collection.ID{MS: i + 1}, consumer)
	}
	stream.AddGroup(group)
	return map[string]wire.Record{
		"STRING": {Value: []byte(strings.Repeat("x", 4_190_000))},
		"TEXT":   {Value: []byte(strings.Repeat("abc", 1365))},
		"LIST":   members(wire.TypeList, 2_000_000, "%d"),
		"SET":    members(wire.TypeSet, 450_000, "%08d"),
		"HASH":   members(wire.TypeHash, 400_000, "%08d"),
		"ZSET":   members(wire.TypeSortedSet, 235_000, "%08d"),
		"STREAM": {Type: wire.TypeStream, Value: stream.Value()},
	}
})

func payload(word string) string {
	b, err := rdb.Encode(fixtures()[word].Type, fixtures()[word].Value)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// keyOf returns the Redis key for a placeholder in a test case: for example, LIST becomes "list1". The suffix lets SORT
// reach the key by substituting a list element "1" into a pattern.
func keyOf(word string) string { return strings.ToLower(word) + "1" }

// redisLoads parses the table redisCases, and returns one test case for each command name in it.
func redisLoads() (all []load) {
	for line := range strings.Lines(strings.TrimSpace(redisCases)) {
		line, fails := strings.CutPrefix(strings.TrimSpace(line), "! ")
		names, rest, _ := strings.Cut(line, " ")
		for name := range strings.SplitSeq(names, ",") {
			l, text := load{protocol: "redis", fails: fails, read: readRedis}, name+" "+rest
			for command := range strings.SplitSeq(text, " ; ") {
				l.commands = append(l.commands, strings.Fields(command)[0])
			}
			l.name, l.words = strings.TrimSpace(text), strings.Fields(strings.ReplaceAll(text, "*", " "))
			l.request = func() string { return encodeRedis(text) }
			all = append(all, l)
		}
	}
	// pipelined is the number of commands in a pipeline test case. Each command is small, but its parsed arguments use
	// much more memory than their encoded size.
	const pipelined = 500
	return append(all, load{protocol: "redis", name: "pipeline", read: readRedis,
		commands: slices.Repeat([]string{"sadd"}, pipelined),
		request:  func() string { return strings.Repeat("SADD "+ownKey+strings.Repeat(" a", 150)+"\r\n", pipelined) }})
}

func encodeRedis(text string) string {
	var request strings.Builder
	for command := range strings.SplitSeq(text, " ; ") {
		var args []string
		for word := range strings.FieldsSeq(strings.Replace(command, "|", " ", 1)) {
			count, pattern, _ := strings.Cut(word, "*")
			n, err := strconv.Atoi(count)
			if err != nil || pattern == "" {
				args = append(args, expand(word))
				continue
			}
			for i := range n {
				for word := range strings.SplitSeq(pattern, ",") {
					args = append(args, expand(strings.Replace(word, "%", fmt.Sprintf("%08d", i+1), 1)))
				}
			}
		}
		request.WriteString(fronttest.Command(args...))
	}
	return request.String()
}

func expand(word string) string {
	kind, name, _ := strings.Cut(word, ":")
	switch {
	case word == "BIG":
		return strings.Repeat("y", 4_190_000)
	case word == "LONGKEY":
		return strings.Repeat("k", wire.MaxWideKey)
	case kind == "LUA":
		return strings.Replace(scripts[name], "OWN", ownKey, 1)
	case kind == "DUMP":
		return payload(name)
	case slices.Contains(fixtureWords, word):
		return keyOf(word)
	}
	return strings.Replace(word, "OWN", ownKey, 1)
}

var fixtureWords = []string{"STRING", "TEXT", "LIST", "SET", "HASH", "ZSET", "STREAM"}
