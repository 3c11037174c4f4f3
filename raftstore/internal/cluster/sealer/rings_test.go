package sealer

import (
	"fmt"
	"strings"
	"testing"
)

func TestChooseRing(t *testing.T) {
	withRings := func(rings ...string) (v memberKeys) {
		v.voters, v.votes = 3, true
		for _, r := range rings {
			v.responded = append(v.responded, member{name: "n", voter: true, rings: parseRings(r)})
			v.oneLacksKey = v.oneLacksKey || r == ""
		}
		return v
	}
	seals := func(v memberKeys) memberKeys { v.seals = true; return v }
	for name, c := range map[string]struct {
		v       memberKeys
		own     string
		want    string
		outside bool
	}{
		"all have it":               {withRings("a", "a"), "a", "a", false},
		"one has no key":            {withRings("a", ""), "a", "", false},
		"one has no key any more":   {seals(withRings("a", "")), "a", "a", false},
		"new here":                  {withRings("a", "a"), "a b", "a", false},
		"new on two":                {withRings("a b", "a"), "a b", "a", false},
		"new on all":                {withRings("a b", "a b"), "a b", "b", false},
		"new on those that answer":  {withRings("a b"), "a b", "b", false},
		"the old dropped by others": {withRings("b", "b"), "a b", "b", false},
		"not new here":              {withRings("a b", "a b"), "a", "a", false},
		"another than the others":   {withRings("a", "a"), "c", "c", true},
		"without a key":             {withRings("a", "a"), "", "", true},
		"all different":             {withRings("a", "b"), "c", "c", false},
		"one of two alike":          {withRings("a", "b"), "a", "a", false},
	} {
		if got := c.v.choose(parseRings(c.own), nil); got != c.want {
			t.Errorf("%s: seals with %q, want %q", name, got, c.want)
		}
		if got := c.v.choose(parseRings(c.own+" early"), ringSet{"early"}); got != c.want && c.own != "" {
			t.Errorf("%s, and one that is early: seals with %q, want %q", name, got, c.want)
		}
		if got := c.v.majorityRingHolder(parseRings(c.own)) != ""; got != c.outside {
			t.Errorf("%s: outside: %v", name, got)
		}
	}
}

func TestHasSealedItems(t *testing.T) {
	for name, c := range map[string]struct {
		rings []string // the rings of each voter, beginning with this node
		want  bool
	}{
		"this node and another":   {[]string{"used:1", "used:1", ""}, true},
		"the two others":          {[]string{"", "used:1", "used:1"}, true},
		"one of two":              {[]string{"used:1", ""}, true},
		"one of three":            {[]string{"used:1", "", ""}, false},
		"a ring that is not used": {[]string{"new:2", "new:2", ""}, false},
	} {
		v := memberKeys{voters: len(c.rings), votes: true}
		for _, r := range c.rings[1:] {
			v.responded = append(v.responded, member{voter: true, rings: parseRings(r)})
		}
		if got := v.hasSealedItems(parseRings(c.rings[0]), map[string]int{"used": 1}, false); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// TestCommonRing checks that a set of encryption keys (a key ring) counts as shared by all members only if every member
// has responded and has it.
func TestCommonRing(t *testing.T) {
	v := memberKeys{others: 2, responded: []member{{rings: ringSet{"a", "b"}}}}
	if v.common("a") {
		t.Error("the ring counts as common although only one of two members responded")
	}
	v.responded = append(v.responded, member{rings: ringSet{"a"}})
	if !v.common("a") || v.common("b") {
		t.Errorf("both have a: %v, b: %v", v.common("a"), v.common("b"))
	}
}

// TestOversizedRingListIsIgnored checks that a huge list of key rings from a faulty member is ignored. A response can
// be a megabyte, and all lists are compared every second.
func TestOversizedRingListIsIgnored(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	for i := range 1 << 17 {
		fmt.Fprintf(&b, "%x ", i)
	}
	v := memberKeys{voters: 3, votes: true}
	for _, name := range []string{"n2", "n3"} {
		v.responded = append(v.responded, member{name: name, voter: true, rings: parseRings(b.String())})
	}
	if in := v.majorityRingHolder(ringSet{"own"}); in != "" {
		t.Errorf("the oversized ring list of %s was not ignored", in)
	}
}

// TestDisagreement checks that only another order of the rings counts, and no step of a rotation or merge.
func TestDisagreement(t *testing.T) {
	for files, want := range map[string]bool{
		"a b,b a": true, "a b,b a c": true, "a b c,b a c": false,
		"a,a b": false, "a b,b": false, "a,b": false, "a,": false, ",": false,
	} {
		one, other, _ := strings.Cut(files, ",")
		if got := parseRings(one).disagreesWith(parseRings(other)); got != want {
			t.Errorf("%q and %q: got %t, want %t", one, other, got, want)
		}
	}
}
