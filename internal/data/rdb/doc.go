// Package rdb converts stored values to and from the payloads of Redis's DUMP and RESTORE commands, which are used to
// migrate data between Redis and distcache. A payload has this layout:
//
//	u8 type, value, u16 format version, u64 CRC-64 of all preceding bytes    (integers are little-endian)
//
// [Decode] reads the payloads of Redis 5 to 8.8 and of Valkey up to 9, including the compact encodings for small
// collections (packed.go). It accepts these encodings under any later format version too. [Encode] writes the simplest
// encoding, which all of these versions can read. Streams are an exception: they use the Redis 7 encoding.
package rdb
