package accessrules

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCheckNamesAWorkerWithAnOldPassword(t *testing.T) {
	testutil.Large(t)
	at, file := freeAddress(t), filepath.Join(t.TempDir(), "shop.pw")
	n := startRealNode(t, "-redis-auth", at)
	setPasswords := func(passwords ...string) {
		testutil.OK(t, os.WriteFile(file, []byte(strings.Join(passwords, "\nalso-accept ")+"\n"), 0o600))
		n.mustRun("access password shop " + file)
	}
	warns := func() bool {
		out, status := n.run("check")
		if status != 0 {
			t.Fatalf("the check has failed:\n%s", out)
		}
		return strings.Contains(out, "shop at 127.0.0.1 uses an also-accept password")
	}
	const first, second = "Xq3vT8mK2pW9zR5nB7cD", "Lh6fJ4sY1gN8uE3aV9kM"
	n.mustRun("access allow shop -db 0")
	setPasswords(first)
	worker := n.connect(at, "", "AUTH "+first)
	setPasswords(second, first)
	testutil.Eventually(t, "the check names the worker", warns)
	worker.Must("AUTH " + second)
	testutil.Eventually(t, "the warning ends", func() bool { return !warns() })
}
