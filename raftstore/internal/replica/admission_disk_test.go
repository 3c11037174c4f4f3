package replica

import (
	"math"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// fakeRecords is a recordIndex that holds the records of database 0.
type fakeRecords map[string]state.Data

func (f fakeRecords) Have(in state.Space, id []byte, _ uint64) (state.Data, bool, error) {
	d, ok := f[string(id)]
	return d, ok && (in == state.Records || in.HoldsPages()), nil
}

func (f fakeRecords) TreeBytes(uint8, uint32) int { return 2000 }

const testVersion = 7

// testAdmission returns the write admission control for a node with a nearly full disk. The node stores three records
// of 1000 bytes each, and room is the number of bytes that it can still write.
func testAdmission(room int64) *admission {
	a := &admission{self: "n1/1", health: memberhealth.New(), records: fakeRecords{
		"string": {Size: 1000, Version: testVersion},
		"list":   {Size: 1000, Version: testVersion, Type: wire.TypeList},
		"stream": {Size: 1000, Version: testVersion, Type: wire.TypeStream, Flags: math.MaxUint32},
	}}
	a.reserve.Store(1000 * deletionDivisor)
	a.health.SetDrainSpace(room)
	return a
}

// storePart returns a part that stores size bytes under key. If version is not 0, the part is conditional on that
// version.
func storePart(key string, version uint64, size int) entry.Part {
	p := wire.Part{Do: wire.DoStore, Key: []byte(key), Record: wire.Record{Value: make([]byte, size)}}
	if version != 0 {
		p.If = wire.Condition{If: wire.IfVersion, Version: version}
	}
	return entry.Part{Part: p}
}

// streamPart returns a write that grows the Redis stream named "stream". The parameter bytes is the total growth. The
// parameter pending is how much of it is for tracking entries that consumers have not acknowledged.
func streamPart(bytes int, pending uint32) entry.Part {
	p := storePart("stream", testVersion, 1000+bytes)
	p.Type, p.Flags = wire.TypeStream, math.MaxUint32+pending
	return p
}

func changeOp(parts ...entry.Part) *entry.Op {
	op := &entry.Op{Kind: entry.Change}
	for i := range parts {
		op.Data = entry.AppendPart(op.Data, &parts[i])
	}
	return op
}

func TestAdmitByGrowth(t *testing.T) {
	pop := storePart("list", testVersion, 900)
	erase := entry.Part{Part: wire.Part{Do: wire.DoErase, Key: []byte("list")}}
	flush := entry.Part{Part: wire.Part{Do: wire.DoEmpty}}
	reseal := storePart("list", testVersion, 1000)
	reseal.Reseal = true
	otherDB := storePart("list", 0, 900)
	otherDB.DB = 1
	rules := storePart(internalkey.Access, 0, 1000)
	set := func(size int, c wire.If) *entry.Op {
		return &entry.Op{Kind: entry.Store, ID: []byte("string"), Data: make([]byte, size),
			If: wire.Condition{If: c, Version: testVersion}}
	}
	for name, tc := range map[string]struct {
		op   *entry.Op
		want bool
	}{
		"pop":                       {changeOp(pop), true},
		"push":                      {changeOp(storePart("list", testVersion, 1001)), false},
		"new key":                   {changeOp(storePart("new", 0, 1)), false},
		"same key in another DB":    {changeOp(otherDB), false},
		"move to a new key":         {changeOp(pop, storePart("new", 0, 101)), true},
		"rename":                    {changeOp(erase, storePart("a longer key", 0, 1000)), true},
		"pop beside a large store":  {changeOp(pop, storePart("new", 0, 100+moveAllowance)), false},
		"store after a flush":       {changeOp(flush, storePart("new", 0, 1)), false},
		"rules alone":               {&entry.Op{Kind: entry.Store, ID: rules.Key, Data: rules.Value}, true},
		"rules after a flush":       {changeOp(flush, rules), true},
		"rules beside a new key":    {changeOp(rules, storePart("new", 0, 1)), false},
		"version conflict":          {changeOp(storePart("list", testVersion-1, 2000)), true},
		"record deleted meanwhile":  {changeOp(storePart("gone", testVersion, 900)), true},
		"group read":                {changeOp(streamPart(600, 600)), true},
		"stream append":             {changeOp(streamPart(1, 0)), false},
		"group read beside append":  {changeOp(streamPart(601, 600)), false},
		"reseal":                    {changeOp(reseal), false},
		"shorter string":            {set(999, wire.Always), true},
		"blind string of same size": {set(1000, wire.Always), true},
		"blind longer string":       {set(1001, wire.Always), false},
		"touch":                     {set(1000, wire.IfVersion), true},
		"add of an existing key":    {set(1, wire.IfAbsent), false},
		"session":                   {&entry.Op{Kind: entry.Add, ID: []byte("string"), Data: []byte{1}}, false},
	} {
		if got := testAdmission(1 << 20).Admit(tc.op); got != tc.want {
			t.Errorf("%s: admitted = %v, want %v", name, got, tc.want)
		}
	}
}

func TestAdmitPagedCollections(t *testing.T) {
	const tree, oldPage = 1, "\x00\x00\x00\x01old page    "
	root := func(key string, version uint64, drains bool) entry.Part {
		p := storePart(key, version, 100)
		p.Type, p.Tree, p.Drains = wire.TypeList, tree, drains
		return p
	}
	page := func(size int) entry.Part {
		p := storePart("\x00\x00\x00\x01new page    ", 0, size)
		p.DB = codec.PageDB(0)
		return p
	}
	erasePage := entry.Part{Part: wire.Part{Do: wire.DoErase, DB: codec.PageDB(0), Key: []byte(oldPage)}}
	eraseRoot := entry.Part{Part: wire.Part{Do: wire.DoErase, Key: []byte("paged")}}
	same := root("paged", testVersion, false)
	for name, tc := range map[string]struct {
		op   *entry.Op
		want bool
	}{
		"pop":                       {changeOp(erasePage, page(990), same), true},
		"push":                      {changeOp(erasePage, page(1001), same), false},
		"move to a new key":         {changeOp(erasePage, page(990), same, storePart("new", 0, 11)), true},
		"group read":                {changeOp(erasePage, page(2000), root("paged", testVersion, true)), true},
		"rename":                    {changeOp(eraseRoot, root("a longer key", 0, false)), true},
		"pop that makes it flat":    {changeOp(storePart("paged", testVersion, 1900)), true},
		"pop that makes it paged":   {changeOp(page(1050), root("list", testVersion, false)), true},
		"large push makes it paged": {changeOp(page(1500), root("list", testVersion, false)), false},
		"new collection":            {changeOp(page(10), root("new", 0, false)), false},
	} {
		a := testAdmission(1 << 20)
		d := state.Data{Size: 100, Version: testVersion}
		d.Type, d.Flags = codec.EncodeType(&same.Record)
		a.records.(fakeRecords)["paged"], a.records.(fakeRecords)[oldPage] = d, state.Data{Size: 1000, Version: 1}
		if got := a.Admit(tc.op); got != tc.want {
			t.Errorf("%s: admitted = %v, want %v", name, got, tc.want)
		}
	}
}

func TestAdmitNeedsSpaceOnEveryMember(t *testing.T) {
	pop, read := changeOp(storePart("list", testVersion, 999)), changeOp(streamPart(1, 1))
	if testAdmission(1500).Admit(pop) {
		t.Error("a pop was admitted without the space to write it")
	}
	a := testAdmission(2500)
	if !a.Admit(pop) || a.Admit(read) {
		t.Error("with little space, a pop must be admitted and a group read must not")
	}
	report := func(age time.Duration, room memberhealth.DrainSpace) {
		a.health.Record("n2/1", logtime.Moment{At: time.Now().Add(-age)}, memberhealth.State{Low: true, Drain: room})
	}
	// Give the follower's disk report a time one hour in the future, so that it never becomes stale during the test.
	if report(-time.Hour, memberhealth.DrainSpace{Bytes: 1500, Known: true}); a.Admit(pop) {
		t.Error("a pop was admitted although a follower has no space for it")
	}
	if report(time.Hour, memberhealth.DrainSpace{Bytes: 1500, Known: true}); !a.Admit(pop) {
		t.Error("a follower that is gone blocks a pop")
	}
	if report(0, memberhealth.DrainSpace{}); !a.Admit(pop) {
		t.Error("a follower of the previous release blocks a pop")
	}
}

// inDatabase returns a part that creates a small record in the database db.
func inDatabase(db uint8) entry.Part {
	p := storePart("new", 0, 10)
	p.DB = db
	return p
}

func TestLargestDatabaseIsRefusedFirstOnDisk(t *testing.T) {
	const last = wire.Databases - 1
	inUse := []dblimit.Database{{DB: 0, Bytes: 10}, {DB: 1, Bytes: 1000}, {DB: last, Bytes: 1000}}
	reseal := inDatabase(0)
	reseal.Reseal = true
	for name, tc := range map[string]struct {
		op             *entry.Op
		list           []dblimit.Database
		hasHalfReserve bool
		want           bool
	}{
		"a smaller database":        {changeOp(inDatabase(0)), inUse, true, true},
		"an empty database":         {changeOp(inDatabase(2)), inUse, true, true},
		"the largest database":      {changeOp(inDatabase(1)), inUse, true, false},
		"an equally large database": {changeOp(inDatabase(last)), inUse, true, false},
		"the largest one's pages":   {changeOp(inDatabase(0), pageIn(1)), inUse, true, false},
		"a smaller one's pages":     {changeOp(inDatabase(0), pageIn(0)), inUse, true, true},
		"both in one transaction":   {changeOp(inDatabase(0), inDatabase(1)), inUse, true, false},
		"below half of the reserve": {changeOp(inDatabase(0)), inUse, false, false},
		"a store without records":   {changeOp(inDatabase(0)), nil, true, false},
		"a reseal":                  {changeOp(reseal), inUse, true, false},
		"a TLS session":             {&entry.Op{Kind: entry.Add, ID: []byte("id")}, inUse, true, false},
	} {
		a := testAdmission(1 << 20)
		a.setDatabases(tc.list, tc.hasHalfReserve)
		if got := a.Admit(tc.op); got != tc.want {
			t.Errorf("%s: admitted = %v, want %v", name, got, tc.want)
		}
	}
}

func TestExistingKeysGrowALittleInTheLargestDatabase(t *testing.T) {
	const most = 1000 + maxRewriteGrowth
	set := func(size int, c wire.If) *entry.Op {
		return &entry.Op{Kind: entry.Store, ID: []byte("string"), Data: make([]byte, size), If: wire.Condition{If: c}}
	}
	longer, push := storePart("string", 0, most), storePart("list", testVersion, most)
	for name, tc := range map[string]struct {
		op   *entry.Op
		want bool
	}{
		"one byte":              {set(1001, wire.Always), true},
		"the most":              {set(most, wire.Always), true},
		"too much":              {set(most+1, wire.Always), false},
		"add":                   {set(1001, wire.IfAbsent), false},
		"a collection":          {changeOp(push), true},
		"two keys":              {changeOp(longer, push), true},
		"beside a new key":      {changeOp(longer, inDatabase(0)), false},
		"beside a new page":     {changeOp(push, pageIn(0)), false},
		"beside a smaller one":  {changeOp(longer, inDatabase(1)), true},
		"too much with version": {changeOp(storePart("list", testVersion, most+1)), false},
	} {
		for _, hasHalfReserve := range []bool{true, false} {
			a := testAdmission(1 << 20)
			a.setDatabases([]dblimit.Database{{Bytes: 3000}}, hasHalfReserve)
			if got := a.Admit(tc.op); got != (tc.want && hasHalfReserve) {
				t.Errorf("%s: with half of the reserve left = %t, admitted = %t", name, hasHalfReserve, got)
			}
		}
	}
}

// pageIn returns a part that creates a page in the database db.
func pageIn(db uint8) entry.Part {
	p := storePart("\x00\x00\x00\x01new page    ", 0, 10)
	p.DB = codec.PageDB(db)
	return p
}

// TestOrderOfWritesOnAFullDisk lets the free space run out, and checks which kind of write is refused next.
func TestOrderOfWritesOnAFullDisk(t *testing.T) {
	const reserve = 1 << 20
	growth, rewrite := changeOp(inDatabase(2)), changeOp(storePart("string", 0, 1000))
	pop := changeOp(storePart("list", testVersion, 900))
	for room, want := range map[int64][3]bool{
		reserve / 4:      {true, true, true},
		reserve * 3 / 16: {false, true, true},
		reserve / 8:      {false, false, true},
		0:                {false, false, false},
	} {
		a := testAdmission(room)
		a.reserve.Store(reserve)
		a.setDatabases([]dblimit.Database{{Bytes: 3000}}, true)
		if got := [3]bool{a.Admit(growth), a.Admit(rewrite), a.Admit(pop)}; got != want {
			t.Errorf("with %d bytes: growth, a rewrite and a pop are admitted: %v, want %v", room, got, want)
		}
		for _, p := range []entry.Part{storePart("list", testVersion, 1000), storePart("string", 0, 999)} {
			if got := a.Admit(changeOp(p)); got != want[2] {
				t.Errorf("with %d bytes: a worker's write of %s is admitted: %t", room, p.Key, got)
			}
		}
	}
}

func TestDrainSpace(t *testing.T) {
	for _, tc := range []struct{ free, log, state, want int64 }{
		{100, 0, 0, 50}, {0, 30, 20, 20}, {10, 90, 20, 30}, {100, 30, 20, 75}, {40, -32, 50, 8},
	} {
		if got := drainSpace(tc.free, tc.log, tc.state); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}
