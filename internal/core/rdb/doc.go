// Package rdb converts the values of records to and from the payloads of Redis' DUMP and RESTORE, by which data move
// between Redis and distcache:
//
//	u8 type, the value, u16 version of the format, u64 CRC-64 of all before    (both little-endian)
//
// [Decode] reads what Redis 5 to 7 write: collections also in the packed forms in which Redis keeps small ones in
// memory (packed.go). [Encode] writes the plainest form that all of them read, and for streams that of Redis 7.
package rdb
