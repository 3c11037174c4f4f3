// Package jobqueue runs Sidekiq and BullMQ on a queue with a constant backlog, and checks that no job is lost or
// duplicated. The interop tests and the benchmark program use it.
//
// Each framework has a script, which takes an action, a Redis port and the size of the backlog. The actions are:
//
//   - fill enqueues as many jobs as the backlog has, numbered from 0.
//   - work runs ten concurrent workers until SIGTERM. Job n enqueues job n+backlog, so the backlog keeps its size, and
//     then prints n.
//   - list prints the numbers of the waiting jobs.
package jobqueue

import (
	"bufio"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/test/npm"
)

//go:embed scripts
var scripts embed.FS

// stepTimeout limits the wait for each step of a script.
const stepTimeout = 5 * time.Minute

// A Framework is a job queue library.
type Framework struct {
	Name  string
	Needs []string // Needs lists the programs and the absolute paths that must exist.

	interpreter, script string
	modules             []string // modules lists the npm modules to install.
	dir                 string   // dir is the directory with the script and the modules.
}

// Frameworks returns the supported frameworks.
func Frameworks() []Framework {
	return []Framework{
		{Name: "Sidekiq", Needs: []string{"/usr/bin/ruby", "/usr/share/doc/ruby-sidekiq"},
			interpreter: "/usr/bin/ruby", script: "sidekiq_jobs.rb"},
		{Name: "BullMQ", Needs: []string{"node", "npm"}, interpreter: "node", script: "bullmq_jobs.js",
			modules: []string{"bullmq@6.9.14", "ioredis@6.2.0"}},
	}
}

// Install puts the framework's script and its npm modules into the directory dir.
func (f *Framework) Install(ctx context.Context, dir string) error {
	f.dir = dir
	if err := os.CopyFS(dir, scripts); err != nil || f.modules == nil {
		return err
	}
	return npm.Install(ctx, dir, f.modules)
}

// A Queue is a job queue of an installed Framework.
type Queue struct {
	Framework
	Backlog int
	// The workers connect to the Redis address WorkersAt, and all other clients to OthersAt. Both are on 127.0.0.1.
	WorkersAt, OthersAt string
	Stderr              io.Writer // Stderr receives the script's error messages.
	// OneWorkerAt, if not empty, replaces the ten workers by one worker per address, each with its own connections. An
	// address may occur several times. Only BullMQ supports it.
	OneWorkerAt []string

	done []string // done holds the numbers of the jobs that are done.
}

func (q *Queue) command(ctx context.Context, action, address string) *exec.Cmd {
	_, port, _ := net.SplitHostPort(address)
	script := filepath.Join(q.dir, "scripts", q.script)
	cmd := exec.CommandContext(ctx, q.interpreter, script, action, port, strconv.Itoa(q.Backlog))
	cmd.Stderr = q.Stderr
	return cmd
}

// run executes an action of the queue's script, and returns the words that it prints.
func (q *Queue) run(ctx context.Context, action string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	out, err := q.command(ctx, action, q.OthersAt).Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", q.script, action, err)
	}
	return strings.Fields(string(out)), nil
}

// Fill enqueues the backlog.
func (q *Queue) Fill(ctx context.Context) error {
	_, err := q.run(ctx, "fill")
	return err
}

// Check returns an error unless each job that was enqueued is either done or waiting, and occurs only once. The
// enqueued jobs are the initial backlog and the successor of each job that is done. No workers may be running.
func (q *Queue) Check(ctx context.Context) error {
	waiting, err := q.run(ctx, "list")
	if err != nil {
		return err
	}
	balance := make(map[string]int) // by job number: times found minus times enqueued
	for n := range q.Backlog {
		balance[strconv.Itoa(n)]--
	}
	for _, job := range q.done {
		n, err := strconv.Atoi(job)
		if err != nil {
			return fmt.Errorf("unexpected output from the workers: %q", job)
		}
		balance[job]++
		balance[strconv.Itoa(n+q.Backlog)]--
	}
	for _, job := range waiting {
		balance[job]++
	}
	lost, extra := 0, 0
	for _, n := range balance {
		lost, extra = lost+max(-n, 0), extra+max(n, 0)
	}
	if lost+extra > 0 {
		return fmt.Errorf("%d jobs are lost and %d are duplicated; %d are done and %d are waiting", lost, extra,
			len(q.done), len(waiting))
	}
	return nil
}

// Workers is the running process with the workers of a Queue.
type Workers struct {
	queue *Queue
	lines *bufio.Scanner
	kill  func()
}

// Work starts the queue's workers, calls during, and then lets the workers finish their current jobs and exit.
func (q *Queue) Work(ctx context.Context, during func(*Workers) error) error {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	process := q.command(ctx, "work", q.WorkersAt)
	for _, address := range q.OneWorkerAt {
		_, port, _ := net.SplitHostPort(address)
		process.Args = append(process.Args, port)
	}
	stdout, err := process.StdoutPipe()
	if err != nil {
		return err
	}
	if err := process.Start(); err != nil {
		return err
	}
	defer func() { // Clean up if during fails, or ends its goroutine.
		kill()
		_ = process.Wait()
	}()
	w := &Workers{q, bufio.NewScanner(stdout), kill}
	if err := during(w); err != nil {
		return err
	}
	defer time.AfterFunc(stepTimeout, kill).Stop()
	err = process.Process.Signal(syscall.SIGTERM)
	for w.lines.Scan() {
		q.done = append(q.done, w.lines.Text())
	}
	return errors.Join(err, process.Wait())
}

// Await waits until at least the given number of further jobs are done and the duration has passed. It returns how many
// jobs were done meanwhile.
func (w *Workers) Await(jobs int, duration time.Duration) (done int, err error) {
	defer time.AfterFunc(duration+stepTimeout, w.kill).Stop()
	for began := time.Now(); done < jobs || time.Since(began) < duration; done++ {
		if !w.lines.Scan() {
			return done, fmt.Errorf("the workers stopped after %d jobs", len(w.queue.done))
		}
		w.queue.done = append(w.queue.done, w.lines.Text())
	}
	return done, nil
}
