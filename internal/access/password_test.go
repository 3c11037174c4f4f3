package access

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const first, second = "the-first-password-0123", "the-second-password-0123"

func TestSetPasswords(t *testing.T) {
	p := new(Policy)
	for _, step := range []struct {
		name    string
		list    []string
		removed int
		counts  map[string]int
	}{
		{"shop", []string{first, first}, 0, map[string]int{"shop": 1}},
		{"shop", []string{second, first}, 0, map[string]int{"shop": 2}},
		{"shop", []string{second}, 1, map[string]int{"shop": 1}},
		{"blog", []string{first}, 0, map[string]int{"shop": 1, "blog": 1}},
		{"shop", nil, 1, map[string]int{"blog": 1}},
		{"blog", nil, 1, nil},
	} {
		removed, err := p.SetPasswords(step.name, step.list)
		testutil.OK(t, err)
		stored, err := p.encode()
		testutil.OK(t, err)
		p, err = decode(stored)
		testutil.OK(t, err)
		if counts := p.CountPasswords(); removed != step.removed || !maps.Equal(counts, step.counts) {
			t.Errorf("%+v: removed %d, and the counts are %v", step, removed, counts)
		}
		if shown, _ := json.Marshal(p); string(shown) != "{}" || strings.Contains(string(stored), first) {
			t.Errorf("the policy is shown as %s, or its record has a password", shown)
		}
		if step.counts == nil && string(stored) != "{}" {
			t.Errorf("without passwords, the record is %s, which the previous release cannot read", stored)
		}
	}
}

// A policyStore has only the record of a policy.
type policyStore struct {
	store.Records
	record wire.Record
}

func (s *policyStore) Load(_ context.Context, key []byte, _ bool) (wire.Record, error) {
	if string(key) != internalkey.Access {
		return wire.Record{}, wire.NotOK
	}
	return s.record, nil
}

func TestProxyNoticesAnotherClusterWithTheSameVersion(t *testing.T) {
	cluster := new(policyStore)
	g := NewProxyGuard(cluster, slog.New(slog.DiscardHandler))
	defer g.Close()
	for i, name := range []string{"shop", "blog"} {
		p := new(Policy)
		_, err := p.SetPasswords(name, []string{first})
		testutil.OK(t, err)
		value, err := p.encode()
		testutil.OK(t, err)
		cluster.record = wire.Record{Version: 7, Flags: uint32(i), Value: value}
		if p, err = g.Policy(t.Context()); err != nil || p.CountPasswords()[name] != 1 {
			t.Errorf("the proxy does not know the password of %s: %v", name, err)
		}
	}
}
