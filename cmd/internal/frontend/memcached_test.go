package frontend

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// wantDatabases parses args, and checks the database of each address of -memcached.
func wantDatabases(t *testing.T, args string, want ...uint8) {
	t.Helper()
	o, _, err := parseFlags(strings.Fields(args)...)
	if err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	var got []uint8
	for _, at := range o.memcached {
		db, _ := o.memcachedDB(at)
		got = append(got, db)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: got the databases %v, want %v", args, got, want)
	}
}

func TestMemcachedDB(t *testing.T) {
	for args, want := range map[string][]uint8{
		"-memcached IP:1,IP:2":                                                   {0, 0},
		"-memcached IP:1,IP:2 -memcached-db 15":                                  {15, 15},
		"-memcached IP:1,IP:2 -memcached-db IP:1=0,3":                            {0, 3},
		"-memcached IP:1,IP:2 -memcached-db IP:2=4 -memcached-db IP:1=3":         {3, 4},
		"-memcached IP:1,IP:2 -memcached-db :1=3,ip::2=4,IP:2=4":                 {3, 4},
		"-memcached h:1,IP:[::1]:2 -memcached-db IP:h:1=3,[::1]:2=4":             {3, 4},
		"-memcached FD:3,FD:4,UNIX:/a=1 -memcached-db FD:4=1,unix:/a=1=2,fd:3=0": {0, 1, 2},
	} {
		wantDatabases(t, args, want...)
	}
}

// TestMemcachedDBSources checks that a source of higher precedence replaces the whole list.
func TestMemcachedDBSources(t *testing.T) {
	file := filepath.Join(t.TempDir(), "settings")
	const settings = "memcached IP:1 IP:2\nmemcached-db IP:1=1 # logins\nmemcached-db = \"IP:2=2\"\n"
	testutil.OK(t, os.WriteFile(file, []byte(settings), 0o600))
	wantDatabases(t, "-config "+file, 1, 2)
	t.Setenv("PROGRAM_MEMCACHED_DB", "IP:1=3, 4")
	wantDatabases(t, "-config "+file, 3, 4)
	wantDatabases(t, "-config "+file+" -memcached-db 5", 5, 5)
}

func TestBadMemcachedDB(t *testing.T) {
	for value, want := range map[string]string{
		"":                `with N from 0 to 63, not ""`,
		"64":              `with N from 0 to 63, not "64"`,
		"-1":              `with N from 0 to 63, not "-1"`,
		"h:1=256":         `with N from 0 to 63, not "h:1=256"`,
		"h:1":             `with N from 0 to 63, not "h:1"`,
		"h:1=":            `with N from 0 to 63, not "h:1="`,
		"=1":              `address ""`,
		"11211=1":         `address "11211"`,
		"1,2":             "1 and 2 both lack an address",
		"h:1=1,IP:h:1=2":  "IP:h:1 has the databases 1 and 2",
		"h:1=1":           "-memcached-db has no database for IP:h:2; add IP:h:2=N",
		"0,TLS:h:1=1":     "-memcached-db: TLS:h:1 is not an address of -memcached, which has IP:h:1, IP:h:2",
		"0,localhost:1=1": "IP:localhost:1 is not an address of -memcached",
		"0,h:3=1":         "IP:h:3 is not an address of -memcached",
	} {
		_, _, err := parseFlags("-memcached", "h:1,h:2", "-redis", "h:3", "-memcached-db", value)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got the error %v, want %s", value, err, want)
		}
	}
}
