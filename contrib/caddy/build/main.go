// This program is Caddy with its standard modules and the distcache ticket key module. To build and run it:
//
//	make caddy && bin/caddy run --config caddy.json
package main

import (
	caddycmd "github.com/caddyserver/caddy/v2/cmd"
	_ "github.com/caddyserver/caddy/v2/modules/standard"

	_ "github.com/distcache/distcache/contrib/caddy"
)

func main() { caddycmd.Main() }
