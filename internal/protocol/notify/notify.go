// Package notify defines the one-byte codes of Redis keyspace notifications, such as "hset" and "expire".
//
// A command's codes are committed with its change, in the field Notifications of [wire.Part]. The store passes them on
// in the field Data of [wire.Event], and the subscriber's server turns them into messages. The numbers are part of the
// protocol and of the Raft log: add new codes at the end, and never renumber.
//
// The codes are needed because a commit stores only the final state of each key, which does not say which commands have
// changed it. A plain SET or DEL remains a STORE or ERASE request, whose codes the store derives. Only watchers that
// ask for the codes get them. A front end reads a reserved key to learn whether the cluster accepts codes, and asks
// again once per second until it does.
package notify

import (
	"strconv"

	"github.com/distcache/distcache/wire"
)

// A Code identifies a keyspace notification.
type Code = byte

// The codes. Most are named after the notification.
const (
	// None stands for a write that Redis does not report, such as XACK.
	None Code = iota
	New
	// NewIfMissing stands for New if the record does not exist yet. A write that has not read its key uses this code,
	// as the first code of its part. The store drops the code if the record already exists; see [Resolve].
	NewIfMissing
	Del
	Expire
	Persist
	RenameFrom
	RenameTo
	MoveFrom
	MoveTo
	CopyTo
	Restore
	Expired
	Evicted
	Set
	SetRange
	IncrBy
	IncrByFloat
	Append
	SetBit
	PFAdd
	LPush
	RPush
	LPop
	RPop
	LInsert
	LSet
	LRem
	LTrim
	SortStore
	SAdd
	SRem
	SPop
	SInterStore
	SUnionStore
	SDiffStore
	HSet
	HIncrBy
	HIncrByFloat
	HDel
	ZAdd
	ZIncr
	ZRem
	ZPopMin
	ZPopMax
	ZRemRangeByRank
	ZRemRangeByScore
	ZRemRangeByLex
	ZInterStore
	ZUnionStore
	ZDiffStore
	ZRangeStore
	XAdd
	XTrim
	XDel
	XSetID
	XGroupCreate
	XGroupSetID
	XGroupDestroy
	XGroupCreateConsumer
	XGroupDelConsumer

	// Count is the number of codes that this release knows.
	Count
)

// table holds each code's name, and the flag that selects the code in the Redis setting notify-keyspace-events.
var table = [Count]struct {
	name  string
	class byte
}{
	None: {"none", 0}, New: {"new", 'n'}, NewIfMissing: {"new", 'n'}, Expired: {"expired", 'x'},
	Evicted: {"evicted", 'e'},

	Del: {"del", 'g'}, Expire: {"expire", 'g'}, Persist: {"persist", 'g'}, RenameFrom: {"rename_from", 'g'},
	RenameTo: {"rename_to", 'g'}, MoveFrom: {"move_from", 'g'}, MoveTo: {"move_to", 'g'}, CopyTo: {"copy_to", 'g'},
	Restore: {"restore", 'g'},

	Set: {"set", '$'}, SetRange: {"setrange", '$'}, IncrBy: {"incrby", '$'}, IncrByFloat: {"incrbyfloat", '$'},
	Append: {"append", '$'}, SetBit: {"setbit", '$'}, PFAdd: {"pfadd", '$'},

	LPush: {"lpush", 'l'}, RPush: {"rpush", 'l'}, LPop: {"lpop", 'l'}, RPop: {"rpop", 'l'}, LInsert: {"linsert", 'l'},
	LSet: {"lset", 'l'}, LRem: {"lrem", 'l'}, LTrim: {"ltrim", 'l'}, SortStore: {"sortstore", 'l'},

	SAdd: {"sadd", 's'}, SRem: {"srem", 's'}, SPop: {"spop", 's'}, SInterStore: {"sinterstore", 's'},
	SUnionStore: {"sunionstore", 's'}, SDiffStore: {"sdiffstore", 's'},

	HSet: {"hset", 'h'}, HIncrBy: {"hincrby", 'h'}, HIncrByFloat: {"hincrbyfloat", 'h'}, HDel: {"hdel", 'h'},

	ZAdd: {"zadd", 'z'}, ZIncr: {"zincr", 'z'}, ZRem: {"zrem", 'z'}, ZPopMin: {"zpopmin", 'z'},
	ZPopMax: {"zpopmax", 'z'}, ZRemRangeByRank: {"zremrangebyrank", 'z'}, ZRemRangeByScore: {"zremrangebyscore", 'z'},
	ZRemRangeByLex: {"zremrangebylex", 'z'}, ZInterStore: {"zinterstore", 'z'}, ZUnionStore: {"zunionstore", 'z'},
	ZDiffStore: {"zdiffstore", 'z'}, ZRangeStore: {"zrangestore", 'z'},

	XAdd: {"xadd", 't'}, XTrim: {"xtrim", 't'}, XDel: {"xdel", 't'}, XSetID: {"xsetid", 't'},
	XGroupCreate: {"xgroup-create", 't'}, XGroupSetID: {"xgroup-setid", 't'}, XGroupDestroy: {"xgroup-destroy", 't'},
	XGroupCreateConsumer: {"xgroup-createconsumer", 't'}, XGroupDelConsumer: {"xgroup-delconsumer", 't'},
}

// Name returns the name of c in Redis, or "code-N" if this release does not know c.
func Name(c Code) string {
	if c >= Count {
		return "code-" + strconv.Itoa(int(c))
	}
	return table[c].name
}

// Class returns the flag that selects c in the Redis setting notify-keyspace-events. It returns 0 for None and for an
// unknown code, which subscribers never get.
func Class(c Code) byte {
	if c >= Count {
		return 0
	}
	return table[c].class
}

var byName = func() map[string]Code {
	all := make(map[string]Code)
	for c := range Count {
		all[Name(c)] = c
	}
	return all
}()

// OfCommand returns the code of a command whose notification has the command's own name, such as "hdel".
func OfCommand(name string) Code { return byName[name] }

// Carriers returns the kinds of events in the change feed that may have the code c. An event of the frequent kind
// wire.Stored never reports the removal of a key. A server whose client subscribes to "del" or "expired" therefore need
// not receive every write.
func Carriers(c Code) wire.Kinds {
	switch c {
	case Expired, Evicted:
		return wire.Notified
	case Del, RenameFrom, MoveFrom:
		return wire.Notified | wire.Deleted | wire.Moved
	}
	return wire.Notified | wire.Deleted | wire.Moved | wire.Stored
}

var ofStore = []Code{NewIfMissing, Set, Expire}

// OfStore returns the notifications that a STORE request causes, which are those of the Redis command SET. The request
// itself has no field for codes. setsTTL says whether the request gives the record a new TTL. The caller must not
// modify the result.
func OfStore(setsTTL bool) []Code {
	if setsTTL {
		return ofStore
	}
	return ofStore[:2]
}

// Resolve returns the codes that watchers receive for a write that was sent with codes. It drops the code NewIfMissing
// if the record existed before the write.
func Resolve(codes []Code, existed bool) []Code {
	if existed && len(codes) > 0 && codes[0] == NewIfMissing {
		return codes[1:]
	}
	return codes
}
