package raftnode

import (
	"encoding/binary"
	"runtime"
	"testing"
)

// TestLongConfiguration checks that an oversized configuration is rejected before it is decoded, because each byte
// could decode to a whole server struct.
func TestLongConfiguration(t *testing.T) {
	const servers = 4 << 20
	b := append([]byte{0x81, 0xa7}, "Servers"...)
	b = binary.BigEndian.AppendUint32(append(b, 0xdd), servers)
	for range servers {
		b = append(b, 0x80) // an empty map, which decodes to one server
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := validateConfiguration(b)
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; err == nil || took > 16<<20 {
		t.Errorf("%v, after %d MiB", err, took>>20)
	}
}
