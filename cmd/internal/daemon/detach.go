package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// parentPipeVariable is the environment variable that tells the background process which file descriptor is the pipe to
// its parent. The number cannot be fixed in advance, because it might clash with a socket that the program inherited.
const parentPipeVariable = "DISTCACHE_STARTED_BY_FD"

// An exitStatus is an error that makes Main return that exit status without printing anything, because the failure has
// already been reported.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// startDetached re-executes this program in the background and waits until the child is ready. If the child exits
// first, the returned error carries its exit status.
func startDetached(ctx context.Context) error {
	path, err := os.Executable()
	if err != nil {
		return fmt.Errorf("-daemon: cannot find this program's executable: %w", err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("-daemon: cannot create a pipe to the background process: %w", err)
	}
	defer r.Close()
	defer w.Close()
	fd := int(w.Fd())
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
		return fmt.Errorf("-daemon: cannot pass a pipe to the background process: %w", err)
	}
	child, err := os.StartProcess(path, os.Args, &os.ProcAttr{
		Env:   append(os.Environ(), parentPipeVariable+"="+strconv.Itoa(fd)),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return fmt.Errorf("-daemon: cannot start the background process: %w", err)
	}
	w.Close()
	giveUp := context.AfterFunc(ctx, func() { _ = child.Signal(syscall.SIGTERM) })
	defer giveUp()
	if _, err := io.ReadFull(r, make([]byte, 1)); err == nil {
		return child.Release()
	}
	state, err := child.Wait()
	if err != nil {
		return fmt.Errorf("-daemon: cannot wait for the background process: %w", err)
	}
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return fmt.Errorf("-daemon: the background process was killed by a signal: %v", ws.Signal())
	}
	// The child can exit with status 0 before it is ready only if a signal asked it to stop. The daemon is not running,
	// so report a failure.
	if state.Success() {
		return exitStatus(1)
	}
	return exitStatus(state.ExitCode())
}

// parentPipe returns the pipe on which the parent process waits for this process to become ready. It returns nil unless
// this process is the background child started by -daemon.
func parentPipe() (*os.File, error) {
	text, ok := os.LookupEnv(parentPipeVariable)
	if !ok {
		return nil, nil
	}
	os.Unsetenv(parentPipeVariable)
	fd, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("the environment variable %s is for internal use: unset it", parentPipeVariable)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
		return nil, fmt.Errorf("the environment variable %s is for internal use: unset it", parentPipeVariable)
	}
	unix.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "caller"), nil
}

// detach redirects standard input, output and error to /dev/null, and tells the parent process that this process is
// ready. It does nothing in a foreground process.
func (p *Process) detach() error {
	if p.parent == nil {
		return nil
	}
	if err := p.output.captureCrashes(); err != nil {
		p.Log.Warn("cannot redirect crash reports to the log file", "error", err)
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("-daemon: cannot detach from the terminal: %w", err)
	}
	defer null.Close()
	for fd := range 3 {
		if err := unix.Dup2(int(null.Fd()), fd); err != nil {
			return fmt.Errorf("-daemon: cannot redirect standard input and output to /dev/null: %w", err)
		}
	}
	_, err = p.parent.Write([]byte{'\n'})
	err = errors.Join(err, p.parent.Close())
	p.parent = nil
	if errors.Is(err, syscall.EPIPE) {
		return nil // The parent process, which waits for this notification, has already exited.
	}
	return err
}
