package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/app/httpd"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// maxAnswer bounds what a client reads of one answer, in bytes. The largest record fits, in hex.
const maxResponseBytes = 2*wire.MaxLongValue + 1<<20

var (
	// ErrUnreachable matches the error of a call when no connection could be made.
	ErrUnreachable = errors.New("cannot connect")
	// ErrNotAdmin matches the error of a call when whatever listens there did not answer like an admin listener.
	ErrNotAdmin = errors.New("no valid response from an admin listener")

	errNotServer = fmt.Errorf("%w of dc_server", ErrNotAdmin)
)

const statusPath = "/v1/status"

// A Client makes calls to one node's admin listener, each bounded by its context. A call that the node refuses or
// fails returns an [Error].
type Client struct{ http *http.Client }

// NewClient returns a client that connects by dial.
func NewClient(dial func(ctx context.Context) (net.Conn, error)) *Client {
	return &Client{&http.Client{Transport: &http.Transport{
		DisableCompression:     true,
		MaxResponseHeaderBytes: httpd.MaxHeader,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := dial(ctx)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
			}
			return c, nil
		},
	}}}
}

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status is the node's own view of itself and its cluster.
func (c *Client) Status(ctx context.Context) (raftstore.Status, error) {
	var reply struct {
		raftstore.Status
		Servers json.RawMessage `json:"servers"` // only dc_client's status has this field
	}
	err := c.call(ctx, http.MethodGet, statusPath, nil, &reply)
	switch {
	case err != nil || reply.Role != "":
	case reply.Servers != nil:
		err = ErrProxy
	default:
		err = errNotServer
	}
	return reply.Status, err
}

// Members are the cluster's nodes as this one sees them.
func (c *Client) Members(ctx context.Context) (members []raftstore.Member, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/members", nil, &members)
	return members, err
}

// Overview is the cluster at a glance, as the node sees it.
func (c *Client) Overview(ctx context.Context) (Overview, error) {
	var reply struct {
		Overview
		Servers json.RawMessage `json:"servers"` // only dc_client's overview has this field
	}
	err := c.call(ctx, http.MethodGet, "/v1/overview", nil, &reply)
	if err == nil && reply.Servers != nil {
		err = ErrProxy
	}
	return reply.Overview, err
}

// Join tells the node to join the cluster that the peers belong to, and with discard to give up its own sessions.
func (c *Client) Join(ctx context.Context, peers []string, discard bool) error {
	return c.call(ctx, http.MethodPost, "/v1/join", joinRequest{peers, discard}, nil)
}

// Leave tells the node to leave its cluster and stop.
func (c *Client) Leave(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "/v1/leave", leaveRequest{}, nil)
}

// RemoveNode takes another node out of the cluster. Without force, a node that answers is not removed.
func (c *Client) RemoveNode(ctx context.Context, name string, force bool) error {
	return c.call(ctx, http.MethodPost, "/v1/remove", removeRequest{name, force}, nil)
}

// Transfer hands leadership to the named node, or to any if name is empty.
func (c *Client) Transfer(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/v1/transfer", transferRequest{name}, nil)
}

// Grant lets the named node join the node's cluster, once, within an hour.
func (c *Client) Grant(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/v1/grant", grantRequest{name}, nil)
}

// Compact returns the free space in the node's files to the file system. It may take minutes. The node goes on if the
// client goes away.
func (c *Client) Compact(ctx context.Context) (done raftstore.Compacted, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/compact", compactRequest{}, &done)
	return done, err
}

// Tickets describes a set of ticket keys, or all if name is empty.
func (c *Client) Tickets(ctx context.Context, name string) (sets []TicketSet, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/tickets", ticketsRequest{name}, &sets)
	return sets, err
}

// CreateTickets makes a set of ticket keys.
func (c *Client) CreateTickets(ctx context.Context, name string, every, life time.Duration) error {
	return c.call(ctx, http.MethodPost, "/v1/tickets/create", ticketsCreateRequest{name, int64(every.Seconds()),
		int64(life.Seconds())}, nil)
}

// RotateTickets has a set's next key encrypt soon, or with dropOld new keys at once in the place of all.
func (c *Client) RotateTickets(ctx context.Context, name string, dropOld bool) error {
	return c.call(ctx, http.MethodPost, "/v1/tickets/rotate", ticketsRotateRequest{name, dropOld}, nil)
}

// DeleteTickets deletes a set of ticket keys.
func (c *Client) DeleteTickets(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/v1/tickets/delete", ticketsRequest{name}, nil)
}

// Ready tells why the node, or a dc_client, can't serve its clients: empty when it can.
func (c *Client) Ready(ctx context.Context) (why string, err error) { return c.health(ctx, "/readyz") }

// Alive tells why the node's process, or a dc_client, should be restarted: empty when all is well.
func (c *Client) Alive(ctx context.Context) (why string, err error) { return c.health(ctx, "/healthz") }

func (c *Client) health(ctx context.Context, path string) (why string, err error) {
	resp, err := c.send(ctx, http.MethodGet, path, nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	switch {
	case err != nil:
		return "", transportError(ctx, err)
	case resp.StatusCode == http.StatusServiceUnavailable:
		return strings.TrimSpace(string(reply)), nil
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("%w: %s returned %s", ErrNotAdmin, path, resp.Status)
	}
	return "", nil
}

// open sends a request. The caller closes the answer's body.
func (c *Client) send(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, body)
	if err != nil {
		return nil, err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, transportError(ctx, err)
	}
	return resp, nil
}

// ask is open of a request that the node has to grant: another answer is an error.
func (c *Client) sendChecked(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	resp, err := c.send(ctx, method, path, body)
	if err != nil || resp.StatusCode == http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	e := &Error{Code: resp.StatusCode}
	if json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(e) == nil && e.Message != "" {
		if m := unknownField.FindStringSubmatch(e.Message); m != nil {
			return nil, c.explainUnsupported(ctx, m[1], e)
		}
		return nil, e
	}
	path, _, _ = strings.Cut(path, "?")
	other := fmt.Errorf("%w: %s returned %s", ErrNotAdmin, path, resp.Status)
	if path == statusPath {
		return nil, other
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
	return nil, c.explainUnsupported(ctx, name, other)
}

// call sends a request as JSON and reads the answer, unless response is nil.
func (c *Client) call(ctx context.Context, method, path string, request, response any) error {
	var body io.Reader
	if request != nil {
		b, err := json.Marshal(request)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	resp, err := c.sendChecked(ctx, method, path, body)
	if err != nil {
		return err
	}
	return readResponse(ctx, resp, response)
}

// read reads and closes an answer.
func readResponse(ctx context.Context, resp *http.Response, into any) error {
	defer resp.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	switch {
	case err != nil:
		return transportError(ctx, err)
	case into == nil:
		return nil
	}
	if err := json.Unmarshal(reply, into); err != nil {
		return fmt.Errorf("%w: %w", ErrNotAdmin, err)
	}
	return nil
}

// unknownField is in what a node says of a request with a field that it does not know.
var unknownField = regexp.MustCompile(`unknown field "(\w+)"`)

// lacks explains an error of a node of an earlier version, which does not have what it was asked for.
func (c *Client) explainUnsupported(ctx context.Context, what string, why error) error {
	s, err := c.Status(ctx)
	switch {
	case errors.Is(err, ErrProxy):
		return err
	case err != nil:
		return why
	}
	return &Error{Code: http.StatusNotFound, Message: fmt.Sprintf("%s runs %s, which does not support %q", s.Node,
		cmp.Or(s.Version, "an older version"), what), Hint: "Upgrade the node, or use the dc_admin of the same " +
		"version."}
}

// transportError drops the URL from an HTTP client's error: the operator gave an address, and never saw this URL.
func transportError(ctx context.Context, err error) error {
	var outer *url.Error
	if errors.As(err, &outer) {
		err = outer.Err
	}
	if errors.Is(err, ErrUnreachable) || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotAdmin, err)
}
