// Package internalkey identifies internal records: the records that distcache's own programs keep, such as ticket keys
// and the functions of the Redis front end. Every store applies these rules to them:
//
//  1. Internal records are never evicted, and do not count towards the store's limits. They have their own limits,
//     [MaxRecords] and [MaxBytes].
//  2. A flush keeps them, and the count of a database omits them.
//  3. The record [Functions] is exempt from rule 2. The Redis front end stores it again when it flushes, and subtracts
//     it from counts. Released proxies do the same, so a store must not do it a second time.
package internalkey

const (
	// Prefix starts the key of every internal record. It is exported as store.OwnPrefix.
	Prefix = "\x00distcache\x00"
	// Functions is the key of the record that holds the function libraries of the Redis front end.
	Functions = Prefix + "functions"
)

// A store refuses a write that would make its internal records exceed one of these limits.
const (
	MaxRecords = 1 << 16
	MaxBytes   = 32 << 20 // of keys and values
)

// Is reports whether key is the key of an internal record.
func Is[K string | []byte](key K) bool {
	return len(key) >= len(Prefix) && string(key[:len(Prefix)]) == Prefix
}

// SurvivesFlush reports whether a flush keeps the record with this key.
func SurvivesFlush[K string | []byte](key K) bool { return Is(key) && string(key) != Functions }

// A Usage is a number of records and the size of their keys and values, or a change in both.
type Usage struct{ Records, Bytes int }

// Add adds records and bytes, which may be negative, to u.
func (u *Usage) Add(records, bytes int) {
	u.Records += records
	u.Bytes += bytes
}

// Allows reports whether internal records with the usage u may change by growth. They may always shrink.
func (u Usage) Allows(growth Usage) bool {
	return (growth.Records <= 0 || u.Records+growth.Records <= MaxRecords) &&
		(growth.Bytes <= 0 || u.Bytes+growth.Bytes <= MaxBytes)
}
