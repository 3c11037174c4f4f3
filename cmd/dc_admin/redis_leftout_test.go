package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/rediscopy"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestDescribeLeftOut(t *testing.T) {
	for want, l := range map[string]rediscopy.LeftOut{
		"the keys in databases 1, 7":                              {Databases: []int{1, 7}},
		"the keys in database 1, and 1 function library":          {Databases: []int{1}, Libraries: 1},
		"2 function libraries":                                    {Libraries: 2},
		"any keys in other databases, and any function libraries": {DatabasesUnknown: true, LibrariesUnknown: true},
	} {
		if got := describeLeftOut(l); got != "Left out of the source: "+want+"." {
			t.Errorf("%+v: got %q", l, got)
		}
	}
}

func TestRedisNamesWhatWasLeftOut(t *testing.T) { testutil.Bubble(t, testRedisNamesWhatWasLeftOut) }

func testRedisNamesWhatWasLeftOut(t *testing.T) {
	source, target := serveLogins(t), serveRedis(t, 100, "")
	sendRedis(t, source, "COPY login:1 job DB 1")
	url := "redis://" + source + "/0"
	const leftOut = "Left out of the source: the keys in database 1.\n"
	want := "The source and the target are equal in database 0. Keys compared: 30.\n" + leftOut
	if got := mustRun(t, "redis", "copy", url, target); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	var result struct {
		LeftOut map[string]any `json:"left_out"`
	}
	testutil.OK(t, json.Unmarshal([]byte(mustRun(t, "redis", "compare", url, target, "-json")), &result))
	if got := fmt.Sprint(result.LeftOut); got != "map[databases:[1]]" {
		t.Errorf("left_out is %s", got)
	}
	sendRedis(t, target, "DEL login:1")
	expectRedisFailure(t, leftOut, "compare", url, target)
	if got := mustRun(t, "redis", "copy", source, target, "-force", "-json"); strings.Contains(got, "left_out") {
		t.Errorf("a complete copy prints %s", got)
	}
}
