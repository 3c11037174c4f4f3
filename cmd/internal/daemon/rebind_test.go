package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// listenInNewDirectory creates the directory dir, and listens on an admin socket in it.
func listenInNewDirectory(t *testing.T, dir string) *adminSocket {
	t.Helper()
	testutil.OK(t, os.Mkdir(dir, 0o700))
	s := NewService(&Process{Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(s.CloseAll)
	at := testutil.Address(t, "UNIX:"+filepath.Join(dir, "s"))
	explain := func(_ wire.Address, err error) error { return err }
	testutil.OK(t, s.ListenAdmins(t.Context(), "admins", []wire.Address{at}, explain))
	t.Cleanup(s.sockets[0].closeSubstitute)
	return s.sockets[0]
}

// checkPrivateListener checks that the socket accepts connections, and that other users have no access to it.
func checkPrivateListener(t *testing.T, socket *adminSocket) {
	t.Helper()
	testutil.Dial(t, "unix", socket.at.Path()).Close()
	for _, path := range []string{socket.at.Path(), filepath.Dir(socket.at.Path())} {
		info, err := os.Stat(path)
		testutil.OK(t, err)
		if info.Mode()&0o077 != 0 {
			t.Errorf("%s has the mode %v, want no access for other users", path, info.Mode())
		}
	}
}

func checkNotCreatedAgain(t *testing.T, socket *adminSocket) {
	t.Helper()
	if _, err := socket.listenAgain(t.Context()); err == nil {
		t.Error("the socket was created again")
	}
	if _, err := os.Stat(filepath.Dir(socket.at.Path())); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("got %v, want the directory to stay missing", err)
	}
}

// TestDeletedDirectory checks that the socket returns, also if it is in the state directory, as in a container.
func TestDeletedDirectory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		image := filepath.Join(t.TempDir(), "node")
		for dir, stateDir := range map[string]string{filepath.Join(t.TempDir(), "n1"): "", image: image + "/"} {
			t.Setenv("STATE_DIRECTORY", stateDir)
			socket := listenInNewDirectory(t, dir)
			for range 2 {
				testutil.OK(t, os.RemoveAll(dir))
				_, err := socket.listenAgain(t.Context())
				testutil.OK(t, err)
				checkPrivateListener(t, socket)
			}
		}
	})
}

func TestDeletedDirectoryOfService(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("STATE_DIRECTORY", t.TempDir())
		dir := filepath.Join(t.TempDir(), "n1")
		socket := listenInNewDirectory(t, dir)
		testutil.OK(t, os.RemoveAll(dir))
		checkNotCreatedAgain(t, socket)
	})
}

// TestMovedDirectory checks that a directory can be moved back, first with the original socket and then with a new one.
func TestMovedDirectory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("STATE_DIRECTORY", "")
		dir := filepath.Join(t.TempDir(), "n1")
		socket := listenInNewDirectory(t, dir)
		for range 2 {
			testutil.OK(t, os.Rename(dir, dir+".old"))
			checkNotCreatedAgain(t, socket)
			testutil.OK(t, os.Rename(dir+".old", dir))
			checkPrivateListener(t, socket)

			testutil.OK(t, os.Remove(socket.at.Path()))
			_, err := socket.listenAgain(t.Context())
			testutil.OK(t, err)
		}
	})
}

// TestHiddenDirectory replaces the directory's parent, as a late mount does.
func TestHiddenDirectory(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		t.Setenv("STATE_DIRECTORY", "")
		parent := t.TempDir()
		socket := listenInNewDirectory(t, filepath.Join(parent, "n1"))
		testutil.OK(t, os.Rename(parent, parent+".hidden"))
		testutil.OK(t, os.Mkdir(parent, 0o700))
		_, err := socket.listenAgain(t.Context())
		testutil.OK(t, err)
		checkPrivateListener(t, socket)
	})
}
