// Package missingcmd names the data commands of Redis and Valkey that distcache does not implement. The Redis server
// warns when a client sends one, and "dc_admin redis copy" warns if the source has executed one.
package missingcmd

import (
	"slices"
	"strings"
)

// Earlier lists the missing data commands of Redis 7.0.
var Earlier = strings.Fields(`
	geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore
	migrate swapdb`)

// Later lists the missing data commands that Redis 7.2 to 8.8 and Valkey up to 9.1 have added.
var Later = strings.Fields(`
	delex digest increx
	hexpire hexpireat hexpiretime hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl
	xackdel xcfgset xdelex xidmprecord xnack
	arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring
	arscan arseek arset
	vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim`)

// probe is the later command that a library tries first, and does without: Spring Integration releases locks with it.
const probe = "delex"

// IsNeeded reports whether the command with the given lowercase name is a missing data command, without which an
// application that sends it loses a feature.
func IsNeeded(name string) bool {
	return slices.Contains(Earlier, name) || name != probe && slices.Contains(Later, name)
}
