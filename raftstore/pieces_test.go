package raftstore_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestLargeTransaction stores the largest value under the longest key, in a transaction that exceeds one commit.
func TestLargeTransaction(t *testing.T) {
	testutil.Large(t)
	rafttest.PlainAndSealed(t, func(t *testing.T, change func(*raftstore.Config)) {
		c := testcluster.Start(t, 3, change)
		redis := rafttest.DialRedis(t, c.Followers()[0].Store)
		value := strings.Repeat("v", wire.MaxLongValue-wire.MaxWideKey)
		keys := []string{strings.Repeat("a", wire.MaxWideKey), strings.Repeat("b", wire.MaxWideKey)}
		redis.Send("MULTI\r\n" + fronttest.Command("SET", keys[0], value) + fronttest.Command("SET", keys[1], value) +
			"EXEC\r\n")
		redis.Want("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n")
		for _, key := range keys {
			records, err := c.Leader().Read(rafttest.Ctx(t), []store.Name{{Key: key}}, store.Values)
			if err != nil || string(records[0].Value) != value {
				t.Errorf("cannot read the value back: %v", err)
			}
		}
		c.Agree()
	})
}

// stageLogin stages a piece that stores the record "login" with the given value, and returns the part that applies it.
func stageLogin(t *testing.T, s *raftstore.Store, value []byte, ttl time.Duration) wire.Part {
	t.Helper()
	stage := stagedcommit.Stage(0, time.Hour)
	version, err := s.Commit(rafttest.Ctx(t), []wire.Part{stage,
		{Do: wire.DoStore, Key: []byte("login"), Record: wire.Record{Value: value, Timeout: ttl}}})
	testutil.OK(t, err)
	return stagedcommit.Apply(&stage, version)
}

// TestPieceIsSecretAndDurable checks that neither a backup nor the files of an encrypting cluster reveal a piece, and
// that it can be applied after a restart of all nodes.
func TestPieceIsSecretAndDurable(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, rafttest.NewKeyring(t, time.Hour).Install)
		secret := []byte("the secret of the login")
		apply := stageLogin(t, c.Leader().Store, secret, 0)
		rafttest.Reseal(c.Leader().Store)
		var backup bytes.Buffer
		testutil.OK(t, c.Leader().Backup(rafttest.Ctx(t), &backup))
		if bytes.Contains(backup.Bytes(), []byte("login")) {
			t.Error("the backup has the piece")
		}
		dir := c.Leader().Config.Dir
		c.Stop()
		if files := rafttest.FilesContaining(t, dir, secret); len(files) > 0 {
			t.Errorf("%v hold the value in plaintext", files)
		}
		c.Start()
		_, err := c.Leader().Commit(rafttest.Ctx(t), []wire.Part{apply})
		testutil.OK(t, err)
		if r, err := c.Followers()[0].Load(rafttest.Ctx(t), []byte("login"), true); !bytes.Equal(r.Value, secret) {
			t.Errorf("cannot read the value back: %v", err)
		}
		c.Agree()
	})
}

// TestPieceWithOutdatedKey checks that the client is told to start again if the key that has encrypted a staged value
// would expire before the value.
func TestPieceWithOutdatedKey(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := testcluster.Start(t, 1, rafttest.NewKeyring(t, time.Minute).Install).Leader().Store
		apply := stageLogin(t, s, []byte("in"), time.Minute)
		rafttest.AdvanceLogTime(t, s, 10*time.Minute)
		if _, err := s.Commit(rafttest.Ctx(t), []wire.Part{apply}); err != wire.OtherVersion {
			t.Errorf("got %v, want %v", err, wire.OtherVersion)
		}
	})
}

// TestPieceOnFullDisk checks that a nearly full disk refuses to apply a piece, although that commit only erases a key.
func TestPieceOnFullDisk(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, fill := rafttest.FillableStore(t)
		apply := stageLogin(t, s, []byte("in"), 0)
		fill()
		if _, err := s.Commit(rafttest.Ctx(t), []wire.Part{apply}); err != store.ErrFull {
			t.Errorf("got %v, want %v", err, store.ErrFull)
		}
		_, err := s.Commit(rafttest.Ctx(t), []wire.Part{stagedcommit.Discard(&apply)})
		testutil.OK(t, err)
	})
}
