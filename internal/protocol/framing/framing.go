// Package framing encodes the distcache protocol's frames, and defines their sizes and an error for each way to violate
// their rules. Package wire is built on it, and exports only what other programs need.
package framing

// Version and PatchLevel form the proto_level field of the frames that this package writes. Incoming frames must have
// the same Version, but may have any patch level.
const (
	Version    = 0x0011
	PatchLevel = 0
)

// Sizes of frames and messages. All but MaxFrames are in bytes.
const (
	HeaderSize   = 14   // size of a frame header
	MaxFrameData = 2048 // maximum data in one frame
	MaxFrames    = 16   // maximum number of frames in a session request or response
	AddOverhead  = 8    // size of an ADD's timeout and ID length fields
)

// MaxStatePayload is the maximum payload size, in bytes, of LOAD, STORE, ERASE and CLEAR.
const MaxStatePayload = 513 * MaxFrameData

// MaxLaterPayload is the maximum payload size, in bytes, of the extended operations: READ and all operations with a
// higher number.
const MaxLaterPayload = 4<<20 + 64<<10 // wire.MaxChange, and room for the requests that wrap a CHANGE

// Size returns the encoded size in bytes, including frame headers, of a message with an n-byte payload.
func Size(n int) int {
	frames := max(1, (n+MaxFrameData-1)/MaxFrameData)
	return n + frames*HeaderSize
}
