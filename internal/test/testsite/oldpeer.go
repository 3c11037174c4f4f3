package testsite

import (
	"bytes"
	"net"
	"strings"

	"github.com/distcache/distcache/internal/protocol/codec"
)

// WithoutHighDatabases wraps a client's connection, so that the client and the server each seem to know only the low
// databases. It garbles the request codec.KnowsDatabases. Use it as Site.WrapProxyConn.
func WithoutHighDatabases(nc net.Conn) net.Conn { return lowConn{nc} }

type lowConn struct{ net.Conn }

func (c lowConn) Write(b []byte) (int, error) {
	garbled := strings.ToUpper(codec.KnowsDatabases)
	return c.Conn.Write(bytes.ReplaceAll(b, []byte(codec.KnowsDatabases), []byte(garbled)))
}
