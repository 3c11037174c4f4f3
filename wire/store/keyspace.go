package store

import (
	"context"
	"time"

	"github.com/distcache/distcache/wire"
)

// A Keyspace is a [Records] with 16 databases, of records that may be collections, which reads several records as they
// were at one moment, and changes several at once. The methods of [Records] are about the strings of database 0. Two of
// them are about all types: Erase deletes any record, and a Put replaces any. Load returns [wire.OtherType] for a
// collection.
//
// All methods return [wire.UnknownRequest] as long as the store can't: a cluster some of whose nodes are of an older
// version, or a server of such a version. Then nothing has changed. A later call may succeed.
type Keyspace interface {
	Records
	// Read gives the records as they were at one moment after the call, in the order of the names, of which there are
	// up to [wire.MaxParts]. Version 0 says that there is none. Of values that have over [MaxRead] bytes in all, some
	// are left out: see [wire.Record]. A single record always has its value.
	Read(ctx context.Context, names []Name, how How) ([]wire.Record, error)
	// Commit changes all records, or none if a condition does not hold: then it returns OtherVersion, whatever the
	// condition was, and the caller reads them again. The version is that of the last record stored; the one stored
	// before has one less, and so on. Disconnected: it may have taken place, or still do. The caller has checked each
	// part; there is one for each record, [wire.MaxParts] at most, and [wire.MaxChange] bytes. Those that empty a
	// database come first: what the others store there stays.
	Commit(ctx context.Context, parts []wire.Part) (version uint64, err error)
	// Scan goes through the keys of a database that have the prefix, beginning with cursor 0. next is the cursor of the
	// following step, 0 after the last. A step gives about count keys, also none or more. A key that is there from the
	// first step to the last is given, whichever nodes answer the steps; one may be given twice. Each step is read
	// atomically. A count of math.MaxInt32 asks for as many keys as the store can return in one step.
	Scan(ctx context.Context, db uint8, cursor uint64, count int, prefix []byte) (found []Found, next uint64, err error)
	// Count counts the records of each database, without those that a flush keeps: see [OwnPrefix].
	Count(ctx context.Context) ([wire.Databases]Count, error)
}

// MaxRead is how many bytes of values [Keyspace].Read gives of several records.
const MaxRead = 1 << 20

// A Name names a record.
type Name struct {
	DB  uint8
	Key string
}

// A How says what a Read is for.
type How uint8

// What a Read is for.
const (
	Values   How = 1 << iota // with the values; otherwise only what describes the records
	ToChange                 // a Commit on these versions follows at once: whoever else reads for that waits a little
)

// A Found is a key that Scan has found.
type Found struct {
	Key  string
	Type wire.Type
}

// A Count is what Count says of a database.
type Count struct {
	Records  uint64
	Expiring uint64        // those with an expiry
	Left     time.Duration // the mean time until these expire
}
