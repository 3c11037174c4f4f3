package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/adminsite"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

const samplePassword = "8fGk2LmQ0pXw7Zr4TyUv9Bn3"

const sampleAccessFile = `version: 1
default: none
applications:
  shop:
    password-file: shop.pw
    logins: {db: 1}
    cache:  {db: 2, max-bytes: 1GiB, allow-flush: true}
    queue:
      db: 10
      max-keys: 300000
      keep: true
rules:
  "proxy*": {sessions: true, serves: ["*"]}
  reports: {read-db: [1, 2], read-channels: ["news:"]}
limits:
  0: {max-keys: 100000}
`

// saveAccessFile writes text and the password file shop.pw to dir, and returns the path of the text.
func saveAccessFile(t *testing.T, dir, text string) string {
	path := filepath.Join(dir, "access.yaml")
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "shop.pw"), []byte(samplePassword+"\n"), 0o600))
	testutil.OK(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestAccessFileIsReadAsMeant(t *testing.T) {
	want := &admin.ApplyRequest{Default: "none", Passwords: map[string][]string{"shop": {samplePassword}},
		Rules: map[string]access.Rule{
			"shop":    access.ApplicationRule([]int{1, 2, 10}),
			"proxy*":  {Write: access.Grant{Sessions: true}, Serves: []string{"*"}},
			"reports": {Read: access.Grant{Databases: []int{1, 2}, Channels: []string{"news:"}}},
		},
		Limits: map[int]raftstore.Limit{0: {MaxKeys: 100000}, 1: {}, 2: {MaxBytes: 1 << 30, AllowFlush: true},
			10: {MaxKeys: 300000, Keep: true}}}
	dir := t.TempDir()
	for _, edit := range [][2]string{
		{"", ""},
		{"version", "\ufeff---\n# a comment\nversion"},
		{"\n", "\r\n"},
		{"100000}\n", "100000}\n---\n"},
		{": ", ":\t"},
		{"1GiB", "1 GiB"},
		{"db: 10", "db: 010"},
		{"300000", `"300000"`},
		{"true", "Yes"},
		{"[1, 2]", `"2, 1,1"`},
		{"[1, 2]", "[1-2]"},
		{`"proxy*"`, "proxy*"},
		{`["news:"]`, `"news:*"`},
		{"shop.pw", filepath.Join(dir, "shop.pw")},
		{"limits:", "passwords:\nlimits:"},
		{"db: 10\n      max-keys: 300000", "<<: {db: 10, max-keys: 1}\n      max-keys: 300000"},
		{"true}\n    queue:\n", "&yes true}\n    queue:\n      <<: {keep: *yes}\n"},
	} {
		got, err := readAccessFile(saveAccessFile(t, dir, strings.ReplaceAll(sampleAccessFile, edit[0], edit[1])))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("with %q for %q: got %+v and %v", edit[1], edit[0], got.Rules, err)
		}
	}
}

func TestAccessFileIsRefusedWithTheLineAndTheCause(t *testing.T) {
	dir := t.TempDir()
	for _, c := range [][3]string{
		{sampleAccessFile, "# nothing\n", ": the file is empty"},
		{sampleAccessFile, samplePassword, ":1: expected keys and values"},
		{sampleAccessFile, "version: 1\ndefault: none\n", ": there is no application and no rule"},
		{"version: 1\n", "", `: the file needs the lines "version: 1"`},
		{"default: none\n", "", `: the file needs the lines "version: 1"`},
		{"version: 1", "version: 2\nfuture: 1", ": the file has version 2"},
		{"version: 1", "version:\u00a01", ":1: the line has a non-breaking space"},
		{"none", "nobody", ":2: the default must be all or none"},
		{"limits:", "---\nlimits:", ":15: a second document"},
		{"  shop", "\tshop", ":4: the line is indented with a tab"},
		{`["*"]`, "[*]", `:13: YAML reads * as an alias`},
		{"{db: 1}", "{db: 1", " or '}' (while parsing a flow mapping that starts in line 6)"},
		{"keep: true", "keep: true\n      keep: false", `:12: mapping key "keep" already defined at line 11`},
		{"reports", "shop", ":14: shop already has an entry in line 4"},
		{"allow-flush", "allow_flush", `:7: unknown key "allow_flush": did you mean "allow-flush"?`},
		{"      keep", "    keep", `:11: unknown key "keep": the keys at this level are`},
		{"{db: 1}", "{db:1}", `:6: the colon after "db" needs a space`},
		{"100000", "100,000", ":16: a comma ends a value"},
		{"300000", "300.000", ":10: max-keys: expected a whole number"},
		{"300000", "-1", ":10: max-keys: expected a whole number"},
		{"300000", "", ":10: max-keys: the value is missing"},
		{"1GiB", "512", ":7: max-bytes: expected a size"},
		{"keep: true", "keep: ja", ":11: keep: expected true or false"},
		{`"news:"`, `""`, ":14: read-channels: the value is missing"},
		{`"news:"`, "news: ", ":14: read-channels: expected a plain value"},
		{`"news:"`, "“news”", ":14: read-channels: expected plain quotes"},
		{"[1, 2]", "[64]", ":14: read-db: expected numbers from 0 to 63"},
		{"sessions: true", "all: true", ":13: a rule that allows everything"},
		{"  shop", "  shop*", `:4: "shop*" is a pattern`},
		{"sessions: true", "password-file: shop.pw", `:13: "proxy*" is a pattern`},
		{"    logins: {db: 1}\n", "", ":4: shop lacks its logins"},
		{"{db: 1}", "{db: 0}", `:6: "db" needs one number from 1 to 63`},
		{"{db: 1}", "{db: 3}", ":4: the numbers of shop must ascend"},
		{"db: 10", "db: 2", ":9: database 2 is already used in line 7"},
		{"  0:", "  1:", ":16: database 1 is already used in line 6"},
		{"shop.pw", "lost.pw", "no such file"},
		{"shop.pw", samplePassword, ":5: no such file"},
	} {
		_, err := readAccessFile(saveAccessFile(t, dir, strings.Replace(sampleAccessFile, c[0], c[1], 1)))
		if err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), samplePassword) {
			t.Errorf("with %.30q for %.30q: got the error %v, want %q", c[1], c[0], err, c[2])
		}
	}
}

func TestAccessApply(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startAccessSite(t)
		saveAccessFile(t, s.dir, sampleAccessFile)
		s.Allow("on", adminsite.Writing(20))
		s.Store("k", 10, 20)
		const apply = "apply DIR/access.yaml"
		s.record(apply+" -dry-run", apply+" -prune -yes=on", apply+" -yes shop", apply+" -yes=shop", apply+" -json",
			apply+" -prune -yes", "apply DIR/shop.pw", "remove shop -yes=shop", "remove shop -dry-run", "export -json")
		testutil.Golden(t, "access-apply.golden", s.transcript.String())
		s.wantLogin("shop", "shop.pw")
	})
}

// TestAccessExport checks that an export changes nothing in its own cluster, and makes an empty cluster its equal.
func TestAccessExport(t *testing.T) {
	testutil.RunBubble(t, "the same cluster", func(t *testing.T) {
		s := startAccessSite(t)
		s.record("add shop DIR/first.pw -cache 1536KiB", "allow twin -db 1-3 -private-channels",
			"allow team-* -db 4-6 -private-channels", "password team-a DIR/team.pw", "allow null -all",
			"allow 007 -all=false", "allow wiki -db 7-9 -private-channels -channels news:", "block thief",
			"allow * -serves b,a,b -read-channels * -tickets web -read-sessions", "default none")
		s.Allow("odd", access.Rule{Write: access.Grant{Databases: []int{11, 10},
			Channels: []string{"a, \"b\"\n“é"}}})
		s.Limit(0, raftstore.Limit{MaxBytes: 1000})
		s.Limit(6, raftstore.Limit{MaxKeys: 5, Keep: true})
		s.want("export", 0, "this cluster blocks thief")
		s.record("unblock thief")
		exported, _ := s.run(t.Context(), "export")
		testutil.Golden(t, "access-export.golden", exported)
		s.want("apply -prune "+saveAccessFile(t, t.TempDir(), exported), 0, "The cluster matches the file")

		s.Allow("old", access.Rule{CheckPasswords: true})
		s.want("export", 1, "the rule for old has -check-passwords")
	})
	testutil.RunBubble(t, "an empty cluster", func(t *testing.T) {
		s := startAccessSite(t)
		golden, err := os.ReadFile("testdata/access-export.golden")
		testutil.OK(t, err)
		exported := string(golden)
		withPassword := strings.Replace(exported, "team-a: {}", "team-a: {password-file: shop.pw}", 1)
		s.want("apply "+saveAccessFile(t, t.TempDir(), withPassword), 0, "shop: has no password")
		s.want("export", 0, exported)
	})
}
