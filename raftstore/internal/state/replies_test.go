package state

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

const senderSession = 77

func senderRequest(counter, low uint64) entry.Identity {
	return entry.Identity{Origin: senderSession, Counter: counter, Low: low}
}

// storeWithReplies returns a Change that stores key, and data as the reply to each of the requests.
func storeWithReplies(key string, data []byte, requests ...entry.Identity) entry.Op {
	op := entry.Op{Kind: entry.Change, Identity: identity(),
		Data: entry.AppendPart(nil, &entry.Part{Part: wire.Part{Do: wire.DoStore, Key: []byte(key)}})}
	for _, id := range requests {
		op.Replies = entry.AppendReply(op.Replies, entry.Reply{Identity: id, Data: data})
	}
	return op
}

func TestReplyIsStoredWithItsWrite(t *testing.T) {
	m, reply := newMachine(t, manualFlush), []byte("the reply")
	settle := func(id entry.Identity) entry.Op {
		return entry.Op{Kind: entry.Remove, Identity: id, ID: []byte("none")}
	}
	first, canceled, third := senderRequest(1, 1), senderRequest(2, 1), senderRequest(3, 1)
	for _, step := range []struct {
		what string
		op   entry.Op
		want wire.Status
	}{
		{"a cancellation", settle(canceled), wire.NotOK},
		{"a request", storeWithReplies("a", reply, first), wire.OK},
		{"its duplicate", storeWithReplies("refused", reply, first), ReplyRefused},
		{"its settlement", settle(first), wire.OK},
		{"a batch with a canceled request", storeWithReplies("refused", reply, third, canceled), ReplyRefused},
		{"the rest of that batch", storeWithReplies("b", reply, third), wire.OK},
		{"an unknown sender", storeWithReplies("refused", reply, entry.Identity{Origin: 78, Counter: 1}), ReplyRefused},
		{"a request that its neighbor has given up",
			storeWithReplies("refused", reply, senderRequest(4, 1), senderRequest(5, 5)), ReplyRefused},
	} {
		if got := applyNext(t, m, at(1000), step.op); got[0] != step.want {
			t.Errorf("%s: status %d, want %d", step.what, got[0], step.want)
		}
		m = reopen(t, m)
		if got, _ := m.Reply(first); step.what == "its settlement" && !bytes.Equal(got, reply) {
			t.Errorf("got the reply %q, want %q", got, reply)
		}
	}
	if _, found, _ := m.Have(Records, []byte("refused"), 1000); found {
		t.Error("a refused change has had an effect")
	}
	if got, _ := m.Reply(first); got != nil {
		t.Error("a reply has outlived its request")
	}
}

// TestRepliesAreBounded checks a sender that keeps one old request open, so that none of its results are discarded.
func TestRepliesAreBounded(t *testing.T) {
	m, reply := newMachine(t, manualFlush), make([]byte, 8<<10)
	applyNext(t, m, at(1000), entry.Op{Kind: entry.Remove, Identity: senderRequest(1, 1), ID: []byte("none")})
	stored := 0
	for counter := range uint64(100) {
		if applyNext(t, m, at(1000), storeWithReplies("a", reply, senderRequest(2+counter, 1)))[0] == wire.OK {
			stored += len(reply)
		}
	}
	if stored < maxReplyBytes/2 || stored > maxReplyBytes+len(reply) {
		t.Errorf("%d bytes of replies are stored, want about %d", stored, maxReplyBytes)
	}
	if got := applyNext(t, m, at(1000), storeWithReplies("a", reply, senderRequest(200, 200))); got[0] != wire.OK {
		t.Errorf("after the sender has finished its requests: status %d", got[0])
	}
}
