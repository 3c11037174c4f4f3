package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/procs"
)

// shortSource is the client. It is written in C and has a process per caller, like the users of libdistcache.
//
//go:embed short/short.c
var shortSource []byte

func shortFlags(set *config.Set) func(*lab) {
	clients, duration := []int{1, 16, 64}, 3*time.Second
	numbersFlag(set, &clients, 1, maxWorkers, "clients", "numbers of concurrent clients; the default is 1,16,64")
	set.Duration(&duration, "duration", "measurement time per round")
	return func(l *lab) { measureShort(l, clients, duration) }
}

// measureShort measures reads through one dc_client in front of one dc_server -memory, over Unix sockets.
func measureShort(l *lab, clients []int, duration time.Duration) {
	client := filepath.Join(l.tempDir(), "short")
	gcc := exec.CommandContext(l.ctx, "gcc", "-O2", "-Wall", "-o", client, "-x", "c", "-")
	gcc.Stdin, gcc.Stderr = bytes.NewReader(shortSource), l.stderr
	if err := gcc.Run(); err != nil {
		l.check(fmt.Errorf("cannot compile the client with gcc: %w", err))
	}
	var systems []*system
	sockets := map[*system]string{}
	for _, b := range l.builds {
		dir := l.tempDir()
		start := func(program, socket string, flags ...string) []*procs.Process {
			p := &procs.Process{Name: program,
				Command: append([]string{filepath.Join(b.dir, program), "-listen", "UNIX:" + socket}, flags...)}
			l.start(p)
			l.until(func() error {
				l.check(p.Died())
				// The socket exists before the program serves it. A proxy that started then could consider its
				// server down, and fail the first request.
				if !strings.Contains(p.Log(), "started") {
					return fmt.Errorf("%s has not started:\n%s", program, p.Log())
				}
				return nil
			})
			return []*procs.Process{p}
		}
		s := &system{lab: l, name: b.name, servers: start("dc_server", dir+"/server", "-memory", "-sessions", "0")}
		s.proxies = start("dc_client", dir+"/proxy", "-server", "UNIX:"+dir+"/server")
		systems, sockets[s] = append(systems, s), dir+"/proxy"
	}
	for _, n := range clients {
		t := l.newTable(fmt.Sprintf("%d clients", n))
		alternate(l, systems, func(s *system) {
			s.meter(t, s.name, "request", func() float64 {
				cmd := exec.CommandContext(l.ctx, client, sockets[s], strconv.Itoa(n), fmt.Sprint(duration.Seconds()))
				cmd.Stderr = l.stderr
				out, err := cmd.Output()
				l.check(err)
				var responses, rate, p50, p99 float64
				_, err = fmt.Sscan(string(out), &responses, &rate, &p50, &p99)
				l.check(err)
				t.add(s.name, "requests per second", rate)
				t.add(s.name, "p50 ms", p50)
				t.add(s.name, "p99 ms", p99)
				return responses
			})
		})
	}
}
