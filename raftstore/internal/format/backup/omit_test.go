package backup

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestStagedTreesAreOmitted checks that a Writer writes no staged tree, and that a Reader skips those that version
// 0.3.0 has written.
func TestStagedTreesAreOmitted(t *testing.T) {
	const staged = internalkey.StagingPrefix + "1"
	tree := func(db uint8, key string) []Record {
		root := Record{State: true, DB: db, Expiry: 1, ID: []byte(key), Data: []byte("root")}
		root.Type, root.Flags = codec.EncodeType(&wire.Record{Type: wire.TypeHash, Tree: 1})
		page := Record{State: true, DB: codec.PageDB(db), Expiry: math.MaxUint64, ID: make([]byte, codec.PageKeySize),
			Data: []byte("page")}
		page.ID[3] = 1
		return []Record{root, page}
	}
	want := append(tree(3, "same tree number"), Record{ID: []byte(staged), Data: []byte("a session")})
	all := slices.Concat(tree(2, staged), want)
	if !bytes.Equal(writeBackup(t, all...), writeBackup(t, want...)) {
		t.Error("the Writer has written the staged tree")
	}

	var b bytes.Buffer
	w, err := NewWriter(&b, testHeader)
	testutil.OK(t, err)
	for i := range all {
		w.buf = all[i].Append(w.buf)
		w.count++
	}
	testutil.OK(t, w.Close())
	if _, got, err := read(b.Bytes()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the Reader returned %v, %v; want %v", got, err, want)
	}
}
