package resp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestConcurrentStepsWithWatch checks for a data race on the map of watched keys. On a store without atomic
// transactions, the commands of a MULTI may run concurrently, and they all share that map. The test relies on the race
// detector.
func TestConcurrentStepsWithWatch(t *testing.T) {
	const steps = 32
	m := store.NewMemory(0)
	defer m.Close()
	_, addr := start(t, resp.Config{Store: fronttest.Old(m)})
	p := fronttest.Dial(t, addr)
	p.Send("WATCH watched\r\nMULTI\r\n")
	for i := range steps {
		p.Send(fmt.Sprintf("APPEND key%d x\r\n", i))
	}
	p.Send("EXEC\r\n")
	p.Want("+OK\r\n+OK\r\n" + strings.Repeat("+QUEUED\r\n", steps) + fmt.Sprintf("*%d\r\n", steps) +
		strings.Repeat(":1\r\n", steps))
}
