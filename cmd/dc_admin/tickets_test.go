package main

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A recordNode is a fakeNode that stores records and can list their keys, as the tickets command requires.
type recordNode struct {
	*fakeNode
	store.Records
	keys map[string]bool
}

func (n *recordNode) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	n.keys[string(key)] = true
	return n.Records.Put(ctx, key, r, c)
}

func (n *recordNode) RecordKeys(_ context.Context, prefix []byte, _ int) (keys [][]byte, _ error) {
	for key := range n.keys {
		if bytes.HasPrefix([]byte(key), prefix) {
			keys = append(keys, []byte(key))
		}
	}
	return keys, nil
}

// afterPut is a store that calls a function after each Put.
type afterPut struct {
	store.Records
	call func()
}

func (s afterPut) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	defer s.call()
	return s.Records.Put(ctx, key, r, c)
}

var _ tickets.Lister = (*recordNode)(nil)
var _ admin.Node = (*recordNode)(nil)

func TestTickets(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		memory := store.NewMemory(0)
		defer memory.Close()
		node := &recordNode{new(fakeNode), memory, map[string]bool{}}
		serve(t, node)
		if got := mustRun(t, "tickets"); !strings.HasPrefix(got, "There are no ticket key sets.") {
			t.Error(got)
		}
		mustRun(t, "tickets", "create", "web", "-every", "12h")
		set, _, err := tickets.Load(t.Context(), node, "web")
		testutil.OK(t, err)
		if set.Every != 12*time.Hour || set.Life != 24*time.Hour || len(set.Keys) != 2 {
			t.Errorf("got %+v", set)
		}
		const row = `(?m)^web +[0-9a-f]{8} +\d+s +12h +2 +24h +0$`
		if got := mustRun(t, "tickets"); !regexp.MustCompile(row).MatchString(got) {
			t.Errorf("%s\ndoes not match %s", got, row)
		}
		for _, want := range []string{`(?m)^web: a new key every 12h, tickets live for 24h$`,
			`(?m)^` + set.Keys[0].ID + ` +encrypts +\d{4}-`, `(?m)^` + set.Keys[1].ID + ` +next +\d{4}-`,
			"No machine has recently reported"} {
			if got := mustRun(t, "tickets", "web"); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s\ndoes not match %s", got, want)
			}
		}
		agent := tickets.New(tickets.Options{Commands: []string{"echo refused >&2; exit 1"},
			Targets: []tickets.Target{{Set: "web", Format: &tickets.Formats[0], File: t.TempDir() + "/key"}},
			Owner:   tickets.Owner{UID: -1, GID: -1, Mode: 0o600}, Logger: slog.New(slog.DiscardHandler)})
		ctx, stop := context.WithCancel(t.Context())
		// Run the agent only until it has stored its status report. The afterPut wrapper cancels ctx after that write.
		agent.Run(ctx, afterPut{node, stop})
		for _, args := range [][]string{{"tickets"}, {"tickets", "web"}, {"tickets", "-json"}} {
			if got := mustRun(t, args...); !strings.Contains(got, "-tickets-run failed: command 1: exit status 1") {
				t.Errorf("%v does not show the failed command:\n%s", args, got)
			}
		}
		mustRun(t, "tickets", "rotate", "web", "-drop-old")
		renewed, _, err := tickets.Load(t.Context(), node, "web")
		testutil.OK(t, err)
		if renewed.Keys[0].ID == set.Keys[0].ID || renewed.Keys[1].ID == set.Keys[1].ID {
			t.Errorf("old keys are still there: %v, %v", set.Keys, renewed.Keys)
		}
		mustRun(t, "tickets", "delete", "web")
		for _, args := range [][]string{{"tickets", "web"}, {"tickets", "rotate", "web"},
			{"tickets", "delete", "web"}} {
			err := run(t.Context(), args, new(bytes.Buffer), new(bytes.Buffer))
			if got := errorOutput(t, err); !strings.Contains(got, "there is no such set of ticket keys") {
				t.Errorf("%q: %s", args, got)
			}
		}
		const takes = `invalid arguments: use "tickets [NAME]" or "tickets create|rotate|delete NAME"`
		checkUsageErrors(t, map[string]string{
			"tickets create":                takes,
			"tickets a b":                   takes,
			"tickets create a b":            takes,
			"tickets create web -every 1s":  "the rotation interval must be 10s to 720h0m0s, not 1s",
			"tickets create web -life 200h": "the ticket lifetime must be 1s to 168h0m0s, not 200h0m0s",
			"tickets create a/b": "the name of a set of ticket keys must be 1 to 64 letters, digits, dots, " +
				`dashes and underscores, not "a/b"`,
		})
	})
}

func TestKeyLimitWarnings(t *testing.T) {
	got := keyLimitWarnings(2*time.Hour, 12*time.Hour)
	for _, want := range []string{
		"apache, node: these servers hold only one key, so each rotation invalidates all tickets.",
		"haproxy, lighttpd: these servers hold 3 keys, so tickets last only 2h; use -every 12h to reach 12h.",
		"dnsdist: these servers hold 5 keys, so tickets last only 6h; use -every 4h to reach 12h.",
	} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
	if got := keyLimitWarnings(time.Hour, time.Hour); strings.Contains(got, "haproxy") {
		t.Error(got)
	}
}
