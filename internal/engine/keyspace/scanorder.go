package keyspace

// ScansInOrder reports whether the cursors of database db are known to be positions as defined by package scanorder,
// so that a scan can continue at the position of any key. Call it after [Tx.Scan].
//
// A custom store, or a store of an early release, has cursors of its own. Such a store also lacks the pseudo-record
// virtualkey.KeySet, which Tx.Scan reads.
func (t *Tx) ScansInOrder(db uint8) bool {
	keySet := t.b.records.find(keySetName(db))
	return keySet != nil && keySet.version != 0
}
