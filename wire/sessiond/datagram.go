package sessiond

import (
	"encoding/binary"
	"net"
	"net/netip"
	"time"
)

// These constants define the datagram format: the protocol version, the field sizes in bytes, and the response types.
const (
	protocolVersion = 1
	headerSize      = 4
	keySize         = 32
	maxValue        = 512
	maxSize         = headerSize + keySize + maxValue

	found    = 0x81
	notFound = 0x80
)

// A command is the type byte of a request: NEW, GET or REMOVE.
type command uint8

const (
	add command = iota
	get
	remove

	numCommands = iota
)

func (c command) String() string { return [numCommands]string{"new", "get", "remove"}[c] }

// A datagram holds one received request. Its buffer is reused for the response.
type datagram struct {
	bytes   [maxSize + 1]byte // the extra byte detects oversized datagrams
	size    int
	from    netip.AddrPort
	waited  time.Duration // time spent in the kernel's receive queue
	arrival time.Time     // when the server read the datagram
	oob     [64]byte      // buffer for socket control messages, which carry the kernel's receive timestamp
}

func (d *datagram) valid() bool {
	hasValidSize := d.size >= headerSize+keySize && d.size <= maxSize
	return hasValidSize && d.bytes[0] == protocolVersion && d.bytes[1] < numCommands
}

func (d *datagram) command() command { return command(d.bytes[1]) }
func (d *datagram) key() []byte      { return d.bytes[headerSize : headerSize+keySize] }
func (d *datagram) value() []byte    { return d.bytes[headerSize+keySize : d.size] }

func (d *datagram) timeout() time.Duration {
	return time.Duration(binary.BigEndian.Uint16(d.bytes[2:])) * time.Second
}

// receive reads the next datagram from c into d.
func (d *datagram) receive(c *net.UDPConn) error {
	n, oobLen, _, from, err := c.ReadMsgUDPAddrPort(d.bytes[:], d.oob[:])
	d.size = n
	d.from = from
	d.arrival = time.Now()
	d.waited = queueDelay(d.oob[:oobLen], d.arrival)
	return err
}

// response overwrites the request in d with its response, and returns the encoded bytes. ok says whether the session
// was found.
func (d *datagram) response(ok bool, value []byte) []byte {
	d.bytes[1] = notFound
	if ok {
		d.bytes[1] = found
	}
	n := copy(d.bytes[headerSize+keySize:], value)
	return d.bytes[:headerSize+keySize+n]
}
