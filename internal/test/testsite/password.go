package testsite

import (
	"net"

	"github.com/distcache/distcache/wire/resp"
)

// WithPassword returns an endpoint on the same servers, whose Redis clients use a listener like that of -redis-auth and
// log in with password. The Redis server needs [resp.Config.ClusterPasswords].
func (e Endpoint) WithPassword(password string) Endpoint {
	host := *e.Host
	host.Redis = authServer{host.Redis.(*resp.Server)}
	e.Host, e.Password = &host, password
	return e
}

// An authServer serves all its listeners like -redis-auth.
type authServer struct{ *resp.Server }

func (s authServer) Serve(l net.Listener) error { return s.ServeAuth(l) }
