package access

import (
	"maps"
	"reflect"
	"testing"
)

func TestCovers(t *testing.T) {
	grant := Grant{Sessions: true, Databases: []int{1}, Channels: []string{"a"}, Tickets: []string{"web"}}
	writer, reader, all := Rule{Write: grant}, Rule{Read: grant}, Rule{All: true}
	for _, c := range []struct{ wide, narrow Rule }{
		{all, writer},
		{writer, reader},
		{Rule{PrivateChannels: true}, Rule{}},
		{Rule{Read: Grant{Sessions: true}}, Rule{}},
		{Rule{Read: Grant{Tickets: []string{"web"}}}, Rule{}},
		{Rule{Write: Grant{Databases: []int{1, 2}}}, Rule{Write: Grant{Databases: []int{2}}}},
		{writer, Rule{Write: Grant{Sessions: true, Databases: []int{1}, Channels: []string{"ab"},
			Tickets: grant.Tickets}}},
	} {
		if !c.wide.Covers(c.narrow) || c.narrow.Covers(c.wide) {
			t.Errorf("%q must cover %q, and not the reverse", c.wide.Flags(), c.narrow.Flags())
		}
	}
}

// TestPasswordsThatStayKeepTheirDigests replaces all passwords at once. A new salt would close every connection.
func TestPasswordsThatStayKeepTheirDigests(t *testing.T) {
	earlier := new(Policy)
	if err := earlier.SetPasswordsOfAll(map[string][]string{"a": {"1", "2"}, "b": {"3", "4"}, "c": {"5"}}); err != nil {
		t.Fatal(err)
	}
	p := earlier.Clone()
	if err := p.SetPasswordsOfAll(map[string][]string{"a": {"1", "3"}, "b": {"4"}, "c": {"5", "5"}}); err != nil {
		t.Fatal(err)
	}
	want := map[string]PasswordChange{"a": {Added: 1, Removed: 1}, "b": {Removed: 1, RemovedMain: true, Promoted: true}}
	if got := p.PasswordChanges(earlier); !maps.Equal(got, want) {
		t.Errorf("got the changes %+v, want %+v", got, want)
	}
}

func TestHandoversOfEdit(t *testing.T) {
	earlier := &Policy{Rules: map[string]Rule{"web-*": ApplicationRule([]int{1, 2})}}
	earlier.succeed(new(Policy))
	p := earlier.Clone()
	p.Rules = map[string]Rule{"web-1": ApplicationRule([]int{1}), "blog": ApplicationRule([]int{2})}
	want := []Handover{{Databases: []int{2}, From: "web-*", To: "blog"}} // web-1 continues the tenure of web-*.
	if got := p.HandoversOfEdit(earlier); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
