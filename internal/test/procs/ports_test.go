package procs

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFreeAddressesOfSeveralProcesses checks that FreeAddresses never returns the same address in two concurrent
// processes.
func TestFreeAddressesOfSeveralProcesses(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		const each = 10
		if os.Getenv("PROCS_TEST_ADDRESSES") != "" {
			list, err := FreeAddresses(each)
			testutil.OK(t, err)
			os.Stdout.WriteString(strings.Join(list, "\n") + "\n\n")
			os.Stdin.Read(make([]byte, 1)) // hold the addresses until the parent closes stdin
			return
		}
		taken := addressesOfOtherProcess(t)
		_, first, _ := strings.Cut(taken[0], ":")
		port, err := strconv.Atoi(first)
		testutil.OK(t, err)
		ports.Lock()
		ports.next = port - 1 // make this process try the other process's port next
		ports.Unlock()
		list, err := FreeAddresses(2 * each)
		testutil.OK(t, err)
		for _, a := range list {
			if slices.Contains(taken, a) {
				t.Errorf("%s was given twice", a)
			}
		}
	})
}

// addressesOfOtherProcess starts a child process that calls FreeAddresses, and returns the addresses that the child
// reserved. The child runs until the test ends.
func addressesOfOtherProcess(t *testing.T) []string {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "PROCS_TEST_ADDRESSES=1")
	in, err := cmd.StdinPipe()
	testutil.OK(t, err)
	out, err := cmd.StdoutPipe()
	testutil.OK(t, err)
	testutil.OK(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		cmd.Wait()
	})
	var said bytes.Buffer
	for b := make([]byte, 4096); !strings.HasSuffix(said.String(), "\n\n"); {
		n, err := out.Read(b)
		if said.Write(b[:n]); err != nil {
			t.Fatalf("%v: %s", err, &said)
		}
	}
	return strings.Fields(said.String())
}

// TestFreeAddressesWhileProcessesStart checks that an address can be used at once, although child processes hold
// all open sockets between fork and exec.
func TestFreeAddressesWhileProcessesStart(t *testing.T) {
	testutil.Large(t)
	var starters sync.WaitGroup
	t.Cleanup(starters.Wait)
	for range 4 {
		starters.Go(func() {
			for t.Context().Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 200 {
		addresses, err := FreeAddresses(1)
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", addresses[0])
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}
