package serve

import "github.com/distcache/distcache/internal/base/extension"

// Of returns the Server on which a public server is built: a *server.Server, a *resp.Server or a *memcache.Server. This
// module's programs use it for the settings and statistics that the public types do not offer.
//
// The extension of a public server is its Server, or a type that embeds it.
func Of(public any) *Server { return extension.As[interface{ self() *Server }](public).self() }

func (s *Server) self() *Server { return s }
