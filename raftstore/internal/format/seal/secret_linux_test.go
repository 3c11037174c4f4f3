package seal

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"unsafe"
)

// TestKeysStayInMemory checks that the keys are in a page that is locked in memory (flag lo in /proc/self/smaps) and
// excluded from core dumps (flag dd).
func TestKeysStayInMemory(t *testing.T) {
	k := keys(t, keyFile(t))
	if err := k.Exposed(); err != nil {
		t.Skip(err)
	}
	at := uintptr(unsafe.Pointer(k.rings[0].secret))
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		t.Skip(err)
	}
	defer f.Close()
	inside := false
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var from, to uintptr
		if n, _ := fmt.Sscanf(lines.Text(), "%x-%x ", &from, &to); n == 2 {
			inside = from <= at && at < to
		}
		if flags, ok := strings.CutPrefix(lines.Text(), "VmFlags:"); ok && inside {
			for _, want := range []string{" lo", " dd"} {
				if !strings.Contains(flags, want) {
					t.Errorf("the page of the keys has the flags%s, not%s", flags, want)
				}
			}
			return
		}
	}
	t.Error("the page of the keys is not in the list")
}
