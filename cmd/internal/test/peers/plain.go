package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/distcache/distcache/wire"
)

// A protocol holds the functions that encode requests and decode responses for one wire protocol. Text protocols use
// the hex-encoded session ID as the key.
type protocol struct {
	flag       string // the dc_server flag that enables the protocol; "" for distcache's own
	appendAdd  func(dst, id, data []byte) []byte
	readAdded  func(*bufio.Reader) error
	appendGet  func(dst, id []byte) []byte
	readResult func(*bufio.Reader) ([]byte, error) // returns errMissing if the key is absent
	// waitsForDisks makes the client follow each write with WAITAOF. It applies only to the Redis protocol.
	waitsForDisks bool
	password      string // if not empty, what the client sends with AUTH; see auth.go
}

// A plain is a minimal synchronous client with one connection. Its own overhead is the same for every server, which
// keeps comparisons fair.
type plain struct {
	protocol
	// mu allows only one request at a time, as the interface client requires.
	mu   sync.Mutex
	conn net.Conn
	in   *bufio.Reader
	out  []byte
}

// plainConnector returns a function that opens one connection per worker, spread over the servers. If there are
// fewer workers than nodes, it opens one connection per worker and server, so that no workers share a connection.
func plainConnector(p protocol, servers []string) func(workers int) ([]client, error) {
	return func(workers int) (list []client, err error) {
		count := workers
		if workers < nodes {
			count *= len(servers)
		}
		for i := range count {
			conn, err := p.dial(servers[i%len(servers)])
			if err != nil {
				closeAll(list)
				return nil, err
			}
			list = append(list, &plain{protocol: p, conn: conn, in: bufio.NewReaderSize(conn, 2*maxSize)})
		}
		return list, nil
	}
}

func (c *plain) Close() error { return c.conn.Close() }

// send writes the request in c.out, and sets one deadline that covers both the request and its response.
func (c *plain) send() error {
	if err := c.conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(c.out)
	return err
}

func (c *plain) add(_ context.Context, id, data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = c.appendAdd(c.out[:0], id, data)
	return c.write(c.readAdded)
}

// write sends the request in c.out, which changes data, and calls read to check the response.
func (c *plain) write(read func(*bufio.Reader) error) error {
	if err := c.send(); err != nil {
		return err
	}
	if err := read(c.in); err != nil || !c.waitsForDisks {
		return err
	}
	return c.awaitDisks()
}

func (c *plain) get(_ context.Context, id []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = c.appendGet(c.out[:0], id)
	if err := c.send(); err != nil {
		return nil, err
	}
	return c.readResult(c.in)
}

// nativeProtocol is distcache's own wire protocol.
var nativeProtocol = protocol{
	appendAdd: func(dst, id, data []byte) []byte {
		payload := wire.AppendAdd(make([]byte, 0, len(id)+len(data)+8), id, data, sessionTimeout)
		return wire.AppendMessage(dst, &wire.Message{Op: wire.OpAdd, Payload: payload})
	},
	readAdded: func(r *bufio.Reader) error {
		_, err := readNativeResponse(r)
		return err
	},
	appendGet: func(dst, id []byte) []byte {
		return wire.AppendMessage(dst, &wire.Message{Op: wire.OpGet, Payload: id})
	},
	readResult: readNativeResponse,
}

// readNativeResponse reads one response of the distcache protocol and returns its payload. A one-byte payload is a
// status code, and is converted to an error.
func readNativeResponse(r *bufio.Reader) ([]byte, error) {
	for {
		if _, err := r.Peek(r.Buffered() + 1); err != nil {
			return nil, err
		}
		arrived, err := r.Peek(r.Buffered())
		if err != nil {
			return nil, err
		}
		var m wire.Message
		taken, err := wire.Responses.Parse(&m, arrived)
		if err != nil {
			return nil, err
		}
		if taken == 0 {
			continue
		}
		response := bytes.Clone(m.Payload)
		if _, err := r.Discard(taken); err != nil || len(response) != 1 {
			return response, err
		}
		switch status := wire.Status(response[0]); status {
		case wire.NotOK:
			return nil, errMissing
		case wire.MatchingSession:
			return nil, errExists
		default:
			return nil, status.Err()
		}
	}
}

// memcachedText is memcached's text protocol.
var memcachedText = protocol{
	flag: "-memcached",
	appendAdd: func(dst, id, data []byte) []byte {
		dst = hex.AppendEncode(append(dst, "set "...), id)
		dst = strconv.AppendInt(append(dst, " 0 3600 "...), int64(len(data)), 10)
		return append(append(append(dst, "\r\n"...), data...), "\r\n"...)
	},
	readAdded: func(r *bufio.Reader) error { return expect(r, "STORED") },
	appendGet: func(dst, id []byte) []byte {
		return append(hex.AppendEncode(append(dst, "get "...), id), "\r\n"...)
	},
	readResult: func(r *bufio.Reader) ([]byte, error) {
		line, err := readLine(r)
		if err != nil {
			return nil, err
		}
		if string(line) == "END" {
			return nil, errMissing
		}
		data, err := readValue(r, line[bytes.LastIndexByte(line, ' ')+1:])
		if err != nil {
			return nil, err
		}
		return data, expect(r, "END")
	},
}

// benchmarkDB is the database of the Redis clients. It is not 0, because no application of a shared cluster uses that.
const benchmarkDB = 1

// redisProtocol is the Redis protocol, RESP.
var redisProtocol = protocol{
	flag: "-redis",
	appendAdd: func(dst, id, data []byte) []byte {
		dst = hex.AppendEncode(append(dst, "*5\r\n$3\r\nSET\r\n$64\r\n"...), id)
		dst = strconv.AppendInt(append(dst, "\r\n$"...), int64(len(data)), 10)
		return append(append(append(dst, "\r\n"...), data...), "\r\n$2\r\nEX\r\n$4\r\n3600\r\n"...)
	},
	readAdded: func(r *bufio.Reader) error { return expect(r, "+OK") },
	appendGet: func(dst, id []byte) []byte {
		return append(hex.AppendEncode(append(dst, "*2\r\n$3\r\nGET\r\n$64\r\n"...), id), "\r\n"...)
	},
	readResult: readBulk,
}

// readBulk reads a bulk string of the Redis protocol. It returns errMissing for the null bulk string.
func readBulk(r *bufio.Reader) ([]byte, error) {
	line, err := readLine(r)
	if err != nil {
		return nil, err
	}
	if string(line) == "$-1" {
		return nil, errMissing
	}
	return readValue(r, line[1:])
}

// readLine reads a nonempty line and strips the CRLF. The result is valid only until the next read from r.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	if line = bytes.TrimSuffix(line, []byte("\r\n")); len(line) == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return line, nil
}

// expect reads a line and returns an error unless it equals want.
func expect(r *bufio.Reader, want string) error {
	line, err := readLine(r)
	if err == nil && string(line) != want {
		err = fmt.Errorf("unexpected response %.80q", line)
	}
	return err
}

// readValue reads a value and its trailing CRLF. size is the length of the value as a decimal string.
func readValue(r *bufio.Reader, size []byte) ([]byte, error) {
	n, err := strconv.ParseUint(string(size), 10, 24)
	if err != nil {
		return nil, fmt.Errorf("unexpected response %.80q", size)
	}
	data := make([]byte, n+2)
	_, err = io.ReadFull(r, data)
	return data[:n], err
}
