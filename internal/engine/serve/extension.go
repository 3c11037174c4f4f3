package serve

import "github.com/distcache/distcache/internal/base/extension"

// Of returns the Server on which a public server is built: a *server.Server, a *resp.Server or a *memcache.Server. This
// module's programs use it for the settings and statistics that the public types do not offer.
func Of(public any) *Server { return extension.Of(public).(*Server) }
