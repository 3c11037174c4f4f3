package tickets

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/system"
)

// socketTimeout limits one command on HAProxy's admin socket.
const socketTimeout = 5 * time.Second

// pushHAProxyKeys sends a running HAProxy the ticket keys of r that it lacks, and returns how many it sent. It first
// asks which keys HAProxy has, because sending a duplicate would needlessly push out HAProxy's oldest key.
func pushHAProxyKeys(ctx context.Context, socket, file string, r Ring) (pushed int, err error) {
	has, err := haproxyCommand(ctx, socket, "show tls-keys "+file)
	if err != nil {
		return 0, err
	}
	if len(has) == 0 {
		return 0, fmt.Errorf("haproxy at %s has no keys from %s: its tls-ticket-keys must name that file", socket, file)
	}
	lines := haproxyLines(r)
	// Send only the ticket keys that are newer than HAProxy's newest key. If HAProxy has none of our keys, send them
	// all.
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
			return pushed, errors.New("haproxy rejected the key: its socket needs \"level admin\"")
		}
		pushed++
	}
	return pushed, nil
}

// haproxyCommand sends command to HAProxy's admin socket and returns the lines of the response. The response may
// contain secret keys, so it must not appear in logs or errors.
func haproxyCommand(ctx context.Context, socket, command string) (lines []string, err error) {
	dialCtx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	c, err := system.Current().Dial(dialCtx, "unix", socket)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to haproxy's admin socket: %w", err)
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	_ = c.SetDeadline(time.Now().Add(socketTimeout))
	if _, err := c.Write([]byte(command + "\n")); err != nil {
		return nil, fmt.Errorf("cannot write to haproxy's admin socket: %w", err)
	}
	in := bufio.NewScanner(c)
	for in.Scan() && len(lines) < 100 {
		if line := strings.TrimSpace(in.Text()); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	if err := in.Err(); err != nil && !errors.Is(err, bufio.ErrTooLong) {
		return nil, fmt.Errorf("cannot read from haproxy's admin socket: %w", err)
	}
	return lines, nil
}
