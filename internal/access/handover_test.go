package access

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/test/testutil"
)

// applySteps changes the policy in record, which may be nil, and returns the new record. Each step is one change, and
// ends with a semicolon: "NAME DATABASES", "NAME app DATABASES", "NAME read DATABASES", "NAME all", "NAME remove" or
// "default none".
func applySteps(t *testing.T, record []byte, steps string) []byte {
	t.Helper()
	for step := range strings.SplitSeq(steps, ";") {
		words := strings.Fields(step)
		if len(words) == 0 {
			continue
		}
		p, err := new(Policy), error(nil)
		if record != nil {
			p, err = decode(record)
			testutil.OK(t, err)
		}
		testutil.OK(t, p.editWithTenures(func(p *Policy) error {
			applyStep(p, words)
			return nil
		}))
		record, err = p.encode()
		testutil.OK(t, err)
	}
	return record
}

func applyStep(p *Policy, words []string) {
	if p.Rules == nil {
		p.Rules = make(map[string]Rule)
	}
	databases, _ := dblist.ParseRange(words[len(words)-1])
	switch name, kind := words[0], words[1]; kind {
	case "none":
		p.DefaultNone = true
	case "remove":
		delete(p.Rules, name)
	case "all":
		p.Rules[name] = Rule{All: true}
	case "read":
		p.Rules[name] = Rule{Read: Grant{Databases: databases}}
	default:
		p.Rules[name] = Rule{Write: Grant{Databases: databases}, PrivateChannels: kind == "app"}
	}
}

// handoversBetween describes the handovers of the databases 1, 2 and 4 between the policies in two records.
func handoversBetween(t *testing.T, earlier, later []byte) string {
	t.Helper()
	p, err := decode(later)
	testutil.OK(t, err)
	var texts []string
	for _, h := range p.Handovers(earlier, []int{1, 2, 4}) {
		texts = append(texts, fmt.Sprintf("%s %s>%s", dblist.Format(h.Databases), h.From, h.To))
	}
	return strings.Join(texts, "; ")
}

func TestHandovers(t *testing.T) {
	for _, c := range []struct{ name, before, since, want string }{
		{"no change", "shop app 1-3", "", ""},
		{"another application is added", "shop app 1-3", "blog app 7-9", ""},
		{"a rule is repeated and grows", "shop 1-2", "shop 1-2; shop 1-3", ""},
		{"an application is only removed", "shop app 1-3", "shop remove", ""},
		{"a database is shared", "shop app 1-3", "worker 1-3", ""},
		{"a reader is replaced", "shop 1; audit read 1", "audit remove; report read 1", ""},
		{"a rule is split", "shop-* 1-2", "shop-web 1; shop-worker 1-3; shop-* remove", ""},
		{"rules are merged", "shop-a 1; shop-b 1-2", "shop-* 1-2; shop-a remove; shop-b remove", ""},
		{"the first rule for a client", "", "shop 1", ""},
		{"an unrestricted client is restricted", "default none; shop all", "shop 1", ""},
		{"a reader of an unrestricted client's keys", "default none; shop all", "audit read 1", ""},

		{"an application is replaced", "shop app 1-3", "shop remove; blog app 1-3", "1,2 shop>blog"},
		{"a name is reused", "shop app 1-3", "shop remove; shop app 1-3", "1,2 shop>shop"},
		{"a name is reused beside a worker", "shop 1; worker 1-6", "shop remove; shop 1", "1 shop>shop"},
		{"a name is reused under a pattern", "s* 4; shop 1", "shop remove; shop 1", "1 shop>shop"},
		{"a name is reused beside an unrestricted pattern", "* all; shop 1", "shop remove; shop 1", "1 shop>shop"},
		{"a removed pattern matches a new name", "web-* 1", "web-* remove; web-shop 1", "1 web-*>web-shop"},
		{"a reader follows the writer", "shop 1", "shop remove; blog read 1", "1 shop>blog"},
		{"applications swap beside a worker", "shop app 1-3; blog app 4-6; all 1-6",
			"shop app 4-6; blog app 1-3; all remove; all 1-6", "1,2 shop>blog; 4 blog>shop"},
		{"an application gets an unrestricted client's keys", "", "blog app 1-3", "1,2 >blog"},
		{"a rule gets abandoned keys", "default none", "blog 1", "1 >blog"},
	} {
		t.Run(c.name, func(t *testing.T) {
			earlier := applySteps(t, nil, c.before)
			if got := handoversBetween(t, earlier, applySteps(t, earlier, c.since)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestUnreadableRulesOwnNothing(t *testing.T) {
	if got := handoversBetween(t, []byte{}, applySteps(t, nil, "shop 1")); got != "1 >shop" {
		t.Errorf("got %q", got)
	}
}

// withoutTenures returns what release 0.19.0 reads of record: its first JSON value.
func withoutTenures(t *testing.T, record []byte) []byte {
	t.Helper()
	var first json.RawMessage
	testutil.OK(t, json.NewDecoder(bytes.NewReader(record)).Decode(&first))
	return first
}

func TestTenuresAreOutsideThePolicysJSON(t *testing.T) {
	record := applySteps(t, nil, "shop 1")
	const want = `{"rules":{"shop":{"write":{"databases":[1]}}}}`
	if got := withoutTenures(t, record); string(got) != want || len(record) == len(got) {
		t.Errorf("got the record %s, want %s and then the tenures", record, want)
	}
}

func TestRulesWithoutTenures(t *testing.T) {
	current := applySteps(t, nil, "shop 1; blog 4")
	old := withoutTenures(t, current)
	for _, c := range []struct {
		name           string
		earlier, later []byte
		want           string
	}{
		{"another change", old, applySteps(t, old, "forum 7; shop 1"), ""},
		{"a replaced name", old, withoutTenures(t, applySteps(t, old, "shop remove; forum 1")), "1 shop>forum"},
		{"a reused name", old, applySteps(t, old, "shop remove; shop 1"), "1 shop>shop"},
		{"dropped tenures", current, old, "1 shop>shop; 4 blog>blog"},
	} {
		if got := handoversBetween(t, c.earlier, c.later); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
