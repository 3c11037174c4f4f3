package raftstore_test

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire/store"
)

func TestCheckReadyWaitsForNewStandaloneNode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node, err := raftstore.Open(raftstore.Config{Dir: t.TempDir()})
		testutil.OK(t, err)
		defer node.Close()
		testutil.OK(t, node.CheckReady(rafttest.Ctx(t)))
		testutil.OK(t, node.Ready())
	})
}

func TestCheckReadyDoesNotWaitForOtherNodes(t *testing.T) {
	for name, configure := range map[string]func(cfg *raftstore.Config, absent string){
		"join": func(cfg *raftstore.Config, absent string) { cfg.Join = []string{absent} },
		"bootstrap": func(cfg *raftstore.Config, absent string) {
			cfg.Cluster = []raftstore.Node{{Name: cfg.Name, Address: cfg.Peer}, {Name: "n2", Address: absent}}
		},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			cfg := raftstore.Config{Dir: t.TempDir(), Name: "n1", Peer: "127.0.0.1:7001"}
			cfg.Network = testutil.NetworkOf(t)
			configure(&cfg, "127.0.0.1:7002")
			node, err := raftstore.Open(cfg)
			testutil.OK(t, err)
			defer node.Close()
			ctx := rafttest.Ctx(t)
			if err := node.CheckReady(ctx); !errors.Is(err, store.ErrBehind) || ctx.Err() != nil {
				t.Errorf("got %v, and the context's error %v; want ErrBehind without waiting", err, ctx.Err())
			}
		})
	}
}
