package daemon

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// removerVariable is the environment variable that makes the program run as the remover, the privileged helper process
// that deletes files at shutdown.
const removerVariable = "DISTCACHE_REMOVER"

// A remover is a helper process that stays root to delete files for a daemon that has dropped its privileges. It
// deletes only files from a list that is fixed when it starts, and it exits with the daemon. A nil *remover deletes
// nothing.
type remover struct {
	paths []string
	// requests is the pipe to the helper process that deletes files as root. Each line holds the index, in the paths
	// field, of a file to delete.
	requests *os.File
	replies  *bufio.Reader
	// replyPipe is the pipe on which the helper process confirms deletions. It is read through the field replies.
	replyPipe *os.File
	proc      *os.Process
}

// startRemover starts the helper process that can delete paths as root, and waits until it has read the list.
func startRemover(paths []string) (*remover, error) {
	for i, path := range paths {
		abs, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		paths[i] = abs
	}
	requestR, requestW, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer requestR.Close()
	replyR, replyW, err := os.Pipe()
	if err != nil {
		requestW.Close()
		return nil, err
	}
	defer replyW.Close()
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		requestW.Close()
		replyR.Close()
		return nil, err
	}
	defer null.Close()
	// Start the helper through /proc/self/exe, so that its process name differs from the daemon's. If an operator runs
	// killall on the daemon, the helper survives and can still delete the daemon's files.
	name := filepath.Base(os.Args[0]) + ": cleanup helper"
	proc, err := os.StartProcess("/proc/self/exe", append([]string{name}, paths...), &os.ProcAttr{
		Dir:   "/",
		Env:   append(os.Environ(), removerVariable+"=1", "GOMAXPROCS=1"),
		Files: []*os.File{requestR, replyW, null},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		requestW.Close()
		replyR.Close()
		return nil, err
	}
	r := &remover{paths: paths, requests: requestW, replies: bufio.NewReader(replyR), replyPipe: replyR, proc: proc}
	replyW.Close()
	if _, err := r.replies.ReadString('\n'); err != nil {
		r.close()
		return nil, fmt.Errorf("the cleanup helper process exited during startup: %w", err)
	}
	return r, nil
}

// remove asks the helper process to delete path, and reports whether the helper attempted it. It returns false if path
// is not on the helper's list.
func (r *remover) remove(path string) bool {
	if r == nil {
		return false
	}
	abs, err := filepath.Abs(path)
	i := slices.Index(r.paths, abs)
	if err != nil || i < 0 {
		return false
	}
	if _, err := fmt.Fprintln(r.requests, i); err != nil {
		return false
	}
	_, err = r.replies.ReadString('\n')
	return err == nil
}

func (r *remover) close() {
	if r != nil {
		r.requests.Close()
		_, _ = r.proc.Wait()
		r.replyPipe.Close()
	}
}

func isRemover() bool { return os.Getenv(removerVariable) != "" }

// runRemover is the main function of the helper process that deletes the daemon's files as root.
func runRemover() int {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGPIPE)
	if os.Getenv(removerVariable) == "1" {
		env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, removerVariable+"=") })
		// Re-execute with fewer Linux capabilities. If that fails, continue with all of them.
		_ = execWithRemoveCaps(append(env, removerVariable+"=2"))
	}
	_ = os.WriteFile("/proc/self/comm", []byte("dc-remover"), 0)
	return removeOnDemand(os.Args[1:], os.Stdin, os.Stdout)
}

func removeOnDemand(paths []string, requests io.Reader, replies io.Writer) int {
	files := make([]fs.FileInfo, len(paths))
	for i, path := range paths {
		files[i], _ = os.Lstat(path)
	}
	fmt.Fprintln(replies)
	for lines := bufio.NewScanner(requests); lines.Scan(); fmt.Fprintln(replies) {
		i, err := strconv.Atoi(lines.Text())
		if err != nil || i < 0 || i >= len(files) || files[i] == nil {
			continue
		}
		if now, err := os.Lstat(paths[i]); err == nil && os.SameFile(files[i], now) {
			_ = os.Remove(paths[i])
		}
		files[i] = nil
	}
	return 0
}
