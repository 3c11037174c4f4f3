package tickets

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// socketTimeout bounds one command on haproxy's socket.
const socketTimeout = 5 * time.Second

// teach has a running haproxy take the keys of a ring that it lacks. Each key that it is told pushes its oldest one
// out, a known one too. So it is asked first what it has.
func pushHAProxyKeys(ctx context.Context, socket, file string, r Ring) (pushed int, err error) {
	has, err := haproxyCommand(ctx, socket, "show tls-keys "+file)
	if err != nil {
		return 0, err
	}
	if len(has) == 0 {
		return 0, fmt.Errorf("haproxy at %s has no keys of %s: its tls-ticket-keys must name that file", socket, file)
	}
	lines := haproxyLines(r)
	// What comes behind the newest key that it has is new to it; without any, all are.
	newest := -1
	for i, line := range lines {
		if slices.ContainsFunc(has, func(l string) bool { return strings.HasSuffix(l, " "+line) }) {
			newest = i
		}
	}
	for _, line := range lines[newest+1:] {
		answer, err := haproxyCommand(ctx, socket, "set ssl tls-key "+file+" "+line)
		if err != nil {
			return pushed, err
		}
		if !slices.ContainsFunc(answer, func(l string) bool { return strings.Contains(l, "updated") }) {
			return pushed, errors.New("haproxy did not take the key: its socket needs \"level admin\"")
		}
		pushed++
	}
	return pushed, nil
}

// ask gives haproxy a command. Its answer may have keys: it goes nowhere else.
func haproxyCommand(ctx context.Context, socket, command string) (lines []string, err error) {
	c, err := (&net.Dialer{Timeout: socketTimeout}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, fmt.Errorf("haproxy's socket: %w", err)
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	_ = c.SetDeadline(time.Now().Add(socketTimeout))
	if _, err := c.Write([]byte(command + "\n")); err != nil {
		return nil, fmt.Errorf("haproxy's socket: %w", err)
	}
	in := bufio.NewScanner(c)
	for in.Scan() && len(lines) < 100 {
		if line := strings.TrimSpace(in.Text()); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	if err := in.Err(); err != nil && !errors.Is(err, bufio.ErrTooLong) {
		return nil, fmt.Errorf("haproxy's socket: %w", err)
	}
	return lines, nil
}
