//go:build linux && amd64

package tlsconf

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestFailedLookupDoesNotReplaceAnotherCA(t *testing.T) {
	issuer, other := t.TempDir(), filepath.Join(t.TempDir(), "other")
	testutil.OK(t, InitCA(issuer, "issuer", time.Now()))
	testutil.OK(t, InitCA(other, "other", time.Now()))
	syscallfault.FailEachLookup(t, other, func() {
		request := Request{Role: Client, Name: "web", Out: other, Force: true}
		if _, err := NewCert(issuer, request, time.Now()); err == nil {
			t.Error("the certificate of the other CA was replaced")
		}
	})
}
