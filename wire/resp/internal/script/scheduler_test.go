package script_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// TestLongScriptsYield checks that short and medium scripts finish while more endless scripts are running than there
// are CPUs. It also checks that the endless scripts stop when their context is canceled, whether they are running or
// waiting to be scheduled.
func TestLongScriptsYield(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := script.New("7.0.15", 256<<20)
		endless, err := r.CompileScript([]byte("redis.call('started') while true do end"))
		testutil.OK(t, err)

		ctx, cancel := context.WithCancel(t.Context())
		var started, finished sync.WaitGroup
		defer finished.Wait()
		defer cancel()
		for range 2 * runtime.GOMAXPROCS(0) {
			started.Add(1)
			finished.Go(func() {
				_, err := r.Run(ctx, endless, &script.Call{Do: func([][]byte, bool) ([]byte, error) {
					started.Done()
					return nil, nil
				}}, nil)
				if !errors.Is(err, context.Canceled) {
					t.Errorf("an endless script ended with %v, want %v", err, context.Canceled)
				}
			})
		}
		started.Wait()

		for text, want := range map[string]string{
			"return redis.call('get')": ":1\r\n",
			"local n = 0 for i = 1, 50000 do n = n + 1 end return n + redis.call('get')": ":50001\r\n",
		} {
			if got := run(t, r, text, ":1\r\n"); got != want {
				t.Errorf("%s: got %q, want %q", text, got, want)
			}
		}
	})
}
