package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestRedisURLs(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		source := serveLogins(t)
		at := serveRedis(t, 100, "open/sesame")
		target := "redis://default:open%2Fsesame@" + at
		expectRedisFailure(t, "names database 3, but the source has keys in database 0", "copy", source, target+"/3")
		mustRun(t, "redis", "copy", "redis://"+source+"/0", target+"/3")
		mustRun(t, "redis", "compare", source, target+"/3", "-db", "0")
		mustRun(t, "redis", "compare", target+"/3", source, "-target-db", "0")
		expectRedisFailure(t, "30 failed", "compare", source, target+"/0")
		expectRedisFailure(t, "30 failed", "compare", source, target+"/3", "-db", "0,3")

		file := filepath.Join(t.TempDir(), "password")
		testutil.OK(t, os.WriteFile(file, []byte("open/sesame\na note\n"), 0o600))
		mustRun(t, "redis", "compare", source, "redis://default@"+at+"/3", "-db", "0", "-target-password-file", file)
		expectRedisFailure(t, "so leave out", "compare", source, target, "-target-password-file", file)
		testutil.OK(t, os.WriteFile(file, []byte("requirepass open/sesame\n"), 0o600))
		expectRedisFailure(t, "seems to be an assignment", "compare", source, at, "-target-password-file", file)
	})
}

func TestBadRedisURLs(t *testing.T) {
	for args, want := range map[string]string{
		"127.0.0.1:1 rediss://shop:sesame/x@127.0.0.1:2":           "the URL of the target is malformed",
		"127.0.0.1:1 rediss://shop:12/sesame@127.0.0.1:2":          "has no valid database number",
		"127.0.0.1:1 rediss://shop:12#sesame@127.0.0.1:2":          "has options",
		"127.0.0.1:1 rediss://127.0.0.1:2?password=sesame":         "has options",
		"127.0.0.1:1 rediss://sesame@127.0.0.1:2":                  "has a user, but no password",
		"127.0.0.1:1 rediss://:sesame@:2":                          "has no valid host",
		"shop:sesame@127.0.0.1:1 127.0.0.1:2":                      "the URL of the source must start with redis://",
		"127.0.0.1:6379 redis://:sesame@127.0.0.1":                 "the same address",
		"redis://:sesame@127.0.0.1:1/1 127.0.0.1:2 -db 2":          "-db lacks the database in the URL of the source",
		"127.0.0.1:1 redis://:sesame@127.0.0.1:2/1 -db 2,3":        "-db lacks the database in the URL of the target",
		"127.0.0.1:1 redis://127.0.0.1:2/1 -db 2 -target-db 3":     "-target-db differs",
		"127.0.0.1:1 127.0.0.1:2 -target-password-file no/sesame1": "no such file",
	} {
		output := expectRedisFailure(t, want, append([]string{"copy"}, strings.Fields(args)...)...)
		if strings.Contains(output, "sesame") {
			t.Errorf("%s: the output shows the password", args)
		}
	}
}
