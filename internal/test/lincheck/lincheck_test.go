package lincheck

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// TestVerdicts checks that Verdict accepts linearizable histories and names the violation in the others.
func TestVerdicts(t *testing.T) {
	const hour = time.Hour
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	op := func(kind wire.Op, value uint64, ok bool, call, ret int) Op {
		return Op{Kind: kind, Value: value, OK: ok, Conflict: kind == wire.OpAdd && !ok, Timeout: hour, Call: ms(call),
			Ret: ms(ret)}
	}
	lost := func(o Op) Op {
		o.Unknown = true
		return o
	}
	brief := func(o Op) Op {
		o.Timeout = ms(50)
		return o
	}
	// In these helpers, each call on a record takes one millisecond.
	store := func(value, version uint64, call int) Op {
		o := op(codec.OpStore, value, version > 0, call, call+1)
		o.Version = version
		return o
	}
	load := func(value, version uint64, call int) Op {
		o := op(codec.OpLoad, value, value > 0, call, call+1)
		o.Version = version
		return o
	}
	erase := func(call int) Op { return op(codec.OpErase, 0, true, call, call+1) }
	given := func(when wire.If, o Op) Op {
		o.Cond.If = when
		return o
	}
	on := func(o Op, version uint64) Op {
		o.Cond = wire.Condition{If: wire.IfVersion, Version: version}
		return o
	}
	during := func(o Op, ret int) Op {
		o.Ret = ms(ret)
		return o
	}
	there := func(o Op) Op {
		o.Conflict = true
		return o
	}
	refused := func(o Op) Op {
		o.Conflict = false
		return o
	}
	listed := func(o Op) Op {
		o.List = 1
		return o
	}
	keeping := func(o Op) Op {
		o.Keep = true
		return o
	}
	// restored returns an operation that restores value from a backup. The backup was taken between 0 and 1 ms, when
	// the value had a TTL of 50 ms.
	restored := func(value uint64, call int) Op {
		o := brief(op(codec.OpStore, value, true, call, call+1))
		o.Since, o.Until = 0, ms(1)
		return o
	}
	left := func(o Op, n int) Op {
		o.Timeout = ms(n)
		return o
	}
	swap := func(old uint64, o Op) Op {
		o.Swap, o.Old = true, old
		return o
	}
	clear := op(codec.OpClear, 0, true, 4, 5)
	add, rem, get, have := wire.OpAdd, wire.OpRemove, wire.OpGet, wire.OpHave
	for name, c := range map[string]struct {
		ops  []Op
		want string
	}{
		"a list in order": {[]Op{listed(op(add, 1, true, 0, 9)), listed(op(rem, 0, true, 0, 9)),
			op(get, 0, false, 10, 11)}, ""},
		"a list in another order": {[]Op{listed(op(add, 1, true, 0, 9)), listed(op(rem, 0, false, 0, 9)),
			op(get, 1, true, 10, 11)}, "not linearizable"},
		"a list of two calls": {[]Op{listed(op(add, 1, true, 0, 9)), listed(op(add, 2, false, 0, 9)),
			op(get, 1, true, 1, 2)}, ""},
		"nothing":            {nil, ""},
		"an ADD is seen":     {[]Op{op(add, 1, true, 0, 1), op(get, 1, true, 2, 3)}, ""},
		"an ADD is not seen": {[]Op{op(add, 1, true, 0, 1), op(get, 0, false, 2, 3)}, "session lost"},
		"at the same time":   {[]Op{op(add, 1, true, 0, 5), op(get, 0, false, 2, 3)}, ""},
		"a REMOVE is undone": {[]Op{op(add, 1, true, 0, 1), op(rem, 0, true, 2, 3), op(get, 1, true, 4, 5)},
			"stale read"},
		"seen, then not": {[]Op{op(add, 1, true, 0, 9), op(get, 1, true, 2, 3),
			op(get, 0, false, 4, 5)}, "session lost"},
		"an unknown ADD, seen late": {[]Op{lost(op(add, 1, false, 0, 1)), op(get, 0, false, 2, 3),
			op(get, 1, true, 4, 5)}, ""},
		"an unknown ADD, seen twice": {[]Op{lost(op(add, 1, false, 0, 1)), op(get, 1, true, 2, 3),
			op(get, 0, false, 4, 5), op(get, 1, true, 6, 7)}, "stale read"},
		"an unknown REMOVE": {[]Op{op(add, 1, true, 0, 1), lost(op(rem, 0, false, 2, 3)),
			op(get, 1, true, 4, 5), op(have, 0, false, 6, 7)}, ""},
		"it was there already": {[]Op{op(add, 1, true, 0, 1), op(add, 2, false, 2, 3),
			op(get, 1, true, 4, 5)}, ""},
		"it was not there already": {[]Op{op(add, 1, false, 0, 1), op(get, 0, false, 2, 3)}, "not linearizable"},
		"executed twice":           {[]Op{op(add, 1, false, 0, 1), op(get, 1, true, 2, 3)}, "not linearizable"},
		"store full":               {[]Op{refused(op(add, 1, false, 0, 1)), op(get, 0, false, 2, 3)}, ""},
		"store full, yet stored": {[]Op{refused(op(add, 1, false, 0, 1)), op(get, 1, true, 2, 3)},
			"not linearizable"},
		"a REMOVE of nothing":   {[]Op{op(rem, 0, true, 0, 1)}, "not linearizable"},
		"a value never written": {[]Op{op(add, 1, true, 0, 1), op(get, 2, true, 2, 3)}, "not linearizable"},
		"it expires": {[]Op{brief(op(add, 1, true, 0, 1)), op(get, 1, true, 40, 41),
			op(get, 0, false, 60, 61)}, ""},
		"it expires too early": {[]Op{brief(op(add, 1, true, 0, 1)), op(get, 0, false, 30, 31)},
			"session lost"},
		"it expires a bit late": {[]Op{brief(op(add, 1, true, 0, 1)), op(get, 1, true, 100, 101)}, ""},
		"it expires too late": {[]Op{brief(op(add, 1, true, 0, 1)), op(get, 1, true, 300, 301)},
			"expired returned"},
		"it expires and reappears": {[]Op{brief(op(add, 1, true, 0, 1)), op(get, 0, false, 60, 61),
			op(get, 1, true, 70, 71)}, "stale read"},
		"an ADD after expiry": {[]Op{brief(op(add, 1, true, 0, 1)), op(add, 2, true, 60, 61),
			op(get, 2, true, 70, 71)}, ""},
		"an ADD before expiry": {[]Op{op(add, 1, true, 0, 1), op(add, 2, true, 60, 61)}, "session lost"},
		"two ADDs at once, one stays": {[]Op{op(add, 1, true, 0, 5), op(add, 2, false, 1, 4),
			op(get, 1, true, 6, 7)}, ""},
		"a STORE replaces":      {[]Op{store(1, 1, 0), store(2, 2, 2), load(2, 2, 4)}, ""},
		"a STORE is lost":       {[]Op{store(1, 1, 0), store(2, 2, 2), load(1, 1, 4)}, "stale read"},
		"a STORE's other value": {[]Op{store(1, 1, 0), load(1, 2, 2)}, "not linearizable"},
		"a version that is there": {[]Op{store(1, 1, 0), on(store(2, 2, 2), 1), load(2, 2, 4)},
			""},
		"a version that is gone": {[]Op{store(1, 1, 0), store(2, 2, 2), on(store(3, 3, 4), 1)}, "not linearizable"},
		"one version, changed twice": {[]Op{store(1, 1, 0), during(on(store(2, 2, 2), 1), 9),
			during(on(store(3, 3, 2), 1), 9)}, "not linearizable"},
		"one version, changed once": {[]Op{store(1, 1, 0), during(on(store(2, 2, 2), 1), 9),
			there(during(on(store(3, 0, 2), 1), 9))}, ""},
		"another version, which was there": {[]Op{store(1, 1, 0), there(on(store(2, 0, 2), 1))}, "not linearizable"},
		"an unknown STORE, seen, and its version": {[]Op{store(1, 1, 0), lost(store(2, 0, 2)), load(2, 2, 4),
			on(erase(6), 2), load(0, 0, 8)}, ""},
		"an unknown STORE, with an unseen version": {[]Op{lost(store(1, 0, 0)),
			there(on(store(2, 0, 2), 0))}, ""},
		"an unknown STORE, executed twice": {[]Op{lost(store(1, 0, 0)), store(2, 2, 2), load(2, 2, 4),
			load(1, 3, 6), load(2, 2, 8)}, "stale read"},
		"an ERASE of another version": {[]Op{store(1, 1, 0), store(2, 2, 2), on(erase(4), 1)}, "not linearizable"},
		"an ERASE is undone":          {[]Op{store(1, 1, 0), erase(2), load(1, 1, 4)}, "stale read"},
		"only if absent": {[]Op{store(1, 1, 0), given(wire.IfAbsent, store(2, 2, 2))},
			"session lost"},
		"only if present": {[]Op{given(wire.IfPresent, store(2, 2, 2))}, "not linearizable"},
		"the expiry from before": {[]Op{brief(store(1, 1, 0)), keeping(store(2, 2, 10)), left(load(2, 2, 20), 30),
			load(0, 0, 60)}, ""},
		"a new expiry in its place": {[]Op{brief(store(1, 1, 0)), keeping(store(2, 2, 10)),
			left(load(2, 2, 200), 0)},
			"expired returned"},
		"the expiry of one that was replaced": {[]Op{brief(store(1, 1, 0)), store(2, 2, 10), load(0, 0, 60)},
			"session lost"},
		"the expiry of one that is gone": {[]Op{store(1, 1, 0), erase(2), keeping(brief(store(2, 2, 10))),
			load(0, 0, 65)}, ""},
		"the TTL is lost": {[]Op{brief(store(1, 1, 0)), load(1, 1, 2)}, "not linearizable"},
		"TTL too long":    {[]Op{brief(store(1, 1, 0)), left(load(1, 1, 2), 200)}, "not linearizable"},
		"TTL too short":   {[]Op{brief(store(1, 1, 0)), left(load(1, 1, 2), 20)}, "not linearizable"},
		"a swap": {[]Op{store(1, 1, 0), swap(1, op(codec.OpStore, 2, true, 2, 3)),
			load(2, 2, 4)}, ""},
		"a swap with one that was gone": {[]Op{store(1, 1, 0), store(2, 2, 2),
			swap(1, op(codec.OpStore, 3, true, 4, 5))}, "not linearizable"},
		"a swap with nothing": {[]Op{store(1, 1, 0), swap(0, op(codec.OpStore, 2, true, 2, 3))}, "session lost"},
		"two swaps with one": {[]Op{store(1, 1, 0), swap(1, op(codec.OpStore, 2, true, 2, 9)),
			swap(1, op(codec.OpStore, 3, true, 2, 9))}, "not linearizable"},
		"a swap with an unknown STORE": {[]Op{lost(store(1, 0, 0)), swap(1, op(codec.OpStore, 2, true, 2, 3)),
			load(1, 3, 4)}, "stale read"},
		"all is cleared":             {[]Op{store(1, 1, 0), clear, load(0, 0, 6)}, ""},
		"cleared just after a STORE": {[]Op{during(store(1, 1, 3), 5), clear, load(0, 0, 6)}, ""},
		"a key survives a clear":     {[]Op{store(1, 1, 0), clear, load(1, 1, 6)}, "stale read"},
		"a backup is restored": {[]Op{brief(store(1, 1, 0)), store(2, 2, 2), restored(1, 4), left(load(1, 3, 6), 45),
			load(0, 0, 60)}, ""},
		"a backup is restored, not its version": {[]Op{brief(store(1, 1, 0)), store(2, 2, 2), restored(1, 4),
			given(wire.IfVersion, on(erase(6), 1))}, "not linearizable"},
		"a backup is restored, in two versions": {[]Op{brief(store(1, 1, 0)), restored(1, 4),
			left(load(1, 3, 6), 0), left(load(1, 4, 8), 0)}, "not linearizable"},
		"a backup that may have been restored": {[]Op{store(1, 1, 0), store(2, 2, 2), lost(restored(1, 4)),
			load(2, 2, 6), left(load(1, 3, 8), 0)}, ""},
	} {
		if got := Verdict(c.ops, time.Millisecond, 100*time.Millisecond); got != c.want {
			t.Errorf("%s: got verdict %q, want %q%s", name, got, c.want, FormatHistory(c.ops))
		}
	}
}

// TestBackupOmitsExpiredRecord checks that a backup, unlike a read, may miss an expired record that a conditional write
// in flight then replaces. It may miss neither a live record nor an acknowledged write.
func TestBackupOmitsExpiredRecord(t *testing.T) {
	for _, c := range []struct {
		name       string
		at         time.Duration
		backup, ok bool
	}{
		{"backup after the expiry", 60, true, true},
		{"read after the expiry", 60, false, false},
		{"backup before the expiry", 45, true, false},
		{"backup after the write", 80, true, false},
	} {
		got := Verdict([]Op{
			{Kind: codec.OpStore, Value: 1, OK: true, Timeout: 50, Call: 0, Ret: 1},
			{Kind: codec.OpStore, Value: 2, OK: true, Timeout: Forever, Call: 40, Ret: 70,
				Cond: wire.Condition{If: wire.IfPresent}},
			{Kind: wire.OpGet, Backup: c.backup, Call: c.at, Ret: c.at + 1},
		}, 0, 0)
		if (got == OK) != c.ok {
			t.Errorf("%s: the verdict is %q, want a pass: %v", c.name, got, c.ok)
		}
	}
}
