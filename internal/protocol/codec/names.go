package codec

import "github.com/distcache/distcache/wire"

// name is the underlying type of store.Name. This package cannot import package store, which imports it.
type name = struct {
	DB  uint8
	Key string
}

// CheckNames validates the names that are passed to store.Keyspace.Read, and reports whether they make the read a wide
// request; see store.Wide. The error is IDRange, DataRange or nil.
func CheckNames[N ~name](names []N) (wide bool, err error) {
	size := 0
	for i := range names {
		n := name(names[i])
		if err := CheckName(n.DB, n.Key); err != nil {
			return false, err
		}
		size += NameSize(len(n.Key))
		wide = wide || IsWideName(n.DB, n.Key)
	}
	if len(names) > wire.MaxWideParts || size > wire.MaxChange {
		return false, wire.DataRange
	}
	return wide || len(names) > wire.MaxParts, nil
}
