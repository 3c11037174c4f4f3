package resumecheck

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/distcache/distcache/internal/base/system"
)

// Go's TLS client never resumes a TLS 1.2 session by ID. To test this kind of resumption, this file records Go's
// ClientHello, inserts the session ID, and replays the message. The server's response is plaintext up to the point
// where the two outcomes differ: a full handshake contains a Certificate message, and a resumed handshake does not.

// A recordingConn is a net.Conn that keeps the first maxRecorded bytes sent and received.
type recordingConn struct {
	net.Conn
	sent, received []byte
}

const maxRecorded = 4096

func (r *recordingConn) Write(b []byte) (int, error) {
	r.sent = append(r.sent, b[:min(len(b), maxRecorded-len(r.sent))]...)
	return r.Conn.Write(b)
}

func (r *recordingConn) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.received = append(r.received, b[:min(n, maxRecorded-len(r.received))]...)
	return n, err
}

// These constants are the header sizes, offsets and type codes of TLS records and handshake messages.
const (
	recordHeader    = 5 // the size of a TLS record header: type, version and length
	messageHeader   = 4 // the size of a TLS handshake message header: type and length
	sessionIDOffset = messageHeader + 2 + 32

	typeAlert       = 21
	typeHandshake   = 22
	typeServerHello = 2
	typeCertificate = 11
)

// clientHello returns the ClientHello message that was sent on the connection, without its record header.
func (r *recordingConn) clientHello() []byte {
	if len(r.sent) < recordHeader {
		return nil
	}
	n := int(binary.BigEndian.Uint16(r.sent[3:]))
	return bytes.Clone(r.sent[recordHeader:min(len(r.sent), recordHeader+n)])
}

// serverID returns the session ID from the ServerHello that was received on the connection.
func (r *recordingConn) serverID() []byte {
	if len(r.received) < recordHeader {
		return nil
	}
	return helloID(r.received[recordHeader:])
}

// helloID returns the session ID in a ClientHello or ServerHello message, or nil if the message is truncated.
func helloID(hello []byte) []byte {
	if len(hello) <= sessionIDOffset || len(hello) < sessionIDOffset+1+int(hello[sessionIDOffset]) {
		return nil
	}
	return bytes.Clone(hello[sessionIDOffset+1 : sessionIDOffset+1+int(hello[sessionIDOffset])])
}

var errHello = errors.New("malformed TLS ClientHello")

// withID returns a TLS record that contains the ClientHello message hello, with its session ID replaced by id.
func withID(hello, id []byte) ([]byte, error) {
	if len(hello) <= sessionIDOffset || len(hello) < sessionIDOffset+1+int(hello[sessionIDOffset]) {
		return nil, errHello
	}
	b := []byte{typeHandshake, 3, 1, 0, 0}
	b = append(b, hello[:sessionIDOffset]...)
	b = append(append(b, byte(len(id))), id...)
	b = append(b, hello[sessionIDOffset+1+int(hello[sessionIDOffset]):]...)
	n := len(b) - recordHeader
	binary.BigEndian.PutUint16(b[3:], uint16(n))
	n -= messageHeader
	b[recordHeader+1] = byte(n >> 16)
	b[recordHeader+2] = byte(n >> 8)
	b[recordHeader+3] = byte(n)
	return b, nil
}

// resumesID offers the TLS 1.2 session ID of x to the server s, and reports whether s resumes the session.
func resumesID(ctx context.Context, s *Server, x *Session) (bool, error) {
	hello, err := withID(x.hello, x.id)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, connTimeout)
	defer cancel()
	c, err := system.Current().Dial(ctx, "tcp", s.resolved)
	if err != nil {
		return false, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(connTimeout))
	if _, err := c.Write(hello); err != nil {
		return false, err
	}
	// The handshake messages may arrive in one TLS record or in several.
	var messages []byte
	for {
		var header [recordHeader]byte
		if _, err := io.ReadFull(c, header[:]); err != nil {
			return false, err
		}
		body := make([]byte, binary.BigEndian.Uint16(header[3:]))
		if _, err := io.ReadFull(c, body); err != nil {
			return false, err
		}
		if header[0] != typeHandshake {
			// In a resumed handshake, the ServerHello echoes the session ID and is followed by ChangeCipherSpec.
			return header[0] != typeAlert && bytes.Equal(helloID(messages), x.id), nil
		}
		messages = append(messages, body...)
		for rest := messages; len(rest) >= messageHeader; {
			n := messageHeader + int(rest[1])<<16 + int(rest[2])<<8 + int(rest[3])
			if rest[0] == typeCertificate {
				return false, nil
			}
			if len(rest) < n {
				break
			}
			rest = rest[n:]
		}
	}
}
