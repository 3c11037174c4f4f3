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

	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// maxResponseBytes limits the size of a response body that a Client reads. It is large enough for the largest record in
// hex.
const maxResponseBytes = 2*wire.MaxLongValue + 1<<20

var (
	// ErrUnreachable is wrapped by the error of a request that could not connect.
	ErrUnreachable = errors.New("cannot connect")
	// ErrNotAdmin is wrapped by the error of a request that connected but got no valid admin API response, for example
	// because a different service listens at the address.
	ErrNotAdmin = errors.New("no valid response from an admin listener")

	errNotServer = fmt.Errorf("%w of dc_server", ErrNotAdmin)
)

const statusPath = "/v1/status"

// A Client sends requests to one node's admin listener. It has no timeouts other than each request's context. If the
// node refuses or fails a request, the error is an [Error].
type Client struct{ http *http.Client }

// NewClient returns a Client that uses dial to open connections.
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

// Close closes the client's idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status returns the node's view of itself and its cluster. It returns ErrProxy if the listener belongs to a dc_client.
func (c *Client) Status(ctx context.Context) (raftstore.Status, error) {
	var reply struct {
		raftstore.Status
		// Only dc_client includes "servers" in its status, so this field tells a dc_client from a dc_server.
		Servers json.RawMessage `json:"servers"`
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

// Members returns the cluster's members as the connected node sees them.
func (c *Client) Members(ctx context.Context) (members []raftstore.Member, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/members", nil, &members)
	return members, err
}

// Overview returns the node's summary of the cluster's health and load. It returns ErrProxy if the listener belongs to
// a dc_client.
func (c *Client) Overview(ctx context.Context) (Overview, error) {
	var reply struct {
		Overview
		// Only dc_client includes "servers" in its response, so this field tells a dc_client from a dc_server.
		Servers json.RawMessage `json:"servers"`
	}
	err := c.call(ctx, http.MethodGet, "/v1/overview", nil, &reply)
	if err == nil && reply.Servers != nil {
		err = ErrProxy
	}
	return reply.Overview, err
}

// Join asks the node to join an existing cluster. peers holds addresses of that cluster's nodes. If discard is set, the
// node deletes its own data in order to join.
func (c *Client) Join(ctx context.Context, peers []string, discard bool) error {
	return c.call(ctx, http.MethodPost, "/v1/join", joinRequest{peers, discard}, nil)
}

// Leave asks the node to leave its cluster and stop.
func (c *Client) Leave(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "/v1/leave", leaveRequest{}, nil)
}

// RemoveNode removes the named node from the cluster. It fails if the named node is still running, unless force is set.
func (c *Client) RemoveNode(ctx context.Context, name string, force bool) error {
	return c.call(ctx, http.MethodPost, "/v1/remove", removeRequest{name, force}, nil)
}

// Transfer transfers leadership to the named node, or to any suitable node if name is empty.
func (c *Client) Transfer(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/v1/transfer", transferRequest{name}, nil)
}

// Grant allows the named node to join the cluster once within the next hour.
func (c *Client) Grant(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/v1/grant", grantRequest{name}, nil)
}

// Compact shrinks the node's files to reclaim disk space. It may take minutes. The compaction continues even if the
// client disconnects.
func (c *Client) Compact(ctx context.Context) (done raftstore.Compacted, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/compact", compactRequest{}, &done)
	return done, err
}

// Purge is like Compact, but also erases deleted data from the node's Raft log.
func (c *Client) Purge(ctx context.Context) (done raftstore.Compacted, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/compact", compactRequest{Purge: true}, &done)
	return done, err
}

// Tickets returns the named set of TLS session ticket keys, or all sets if name is empty.
func (c *Client) Tickets(ctx context.Context, name string) (sets []TicketSet, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/tickets", ticketsRequest{name}, &sets)
	return sets, err
}

// CreateTickets creates a named set of TLS session ticket keys. The two durations are the key rotation interval and the
// ticket lifetime.
func (c *Client) CreateTickets(ctx context.Context, name string, every, life time.Duration) error {
	return c.call(ctx, http.MethodPost, "/v1/tickets/create", ticketsCreateRequest{name, int64(every.Seconds()),
		int64(life.Seconds())}, nil)
}

// RotateTickets makes the named set switch to its next ticket key soon. If dropOld is set, it replaces all of the set's
// keys immediately.
func (c *Client) RotateTickets(ctx context.Context, name string, dropOld bool) error {
	return c.call(ctx, http.MethodPost, "/v1/tickets/rotate", ticketsRotateRequest{name, dropOld}, nil)
}

// DeleteTickets deletes the named set of TLS session ticket keys.
func (c *Client) DeleteTickets(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodPost, "/v1/tickets/delete", ticketsRequest{name}, nil)
}

// Ready runs the readiness check of the node or dc_client. It returns the reason why the process cannot serve clients,
// or "" if it is ready.
func (c *Client) Ready(ctx context.Context) (why string, err error) { return c.health(ctx, "/readyz") }

// Alive runs the liveness check of the node or dc_client. It returns the reason why the process should be restarted, or
// "" if it is healthy.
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

// send sends an HTTP request and returns the response, whatever its status. The caller must close the response body.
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

// sendChecked sends an HTTP request and returns an error unless the response status is 200 OK. On success, the caller
// must close the response body.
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
	name := strings.ReplaceAll(strings.TrimPrefix(path, "/v1/"), "/", " ")
	return nil, c.explainUnsupported(ctx, name, other)
}

// call sends request as JSON and decodes the JSON reply into response. Either may be nil.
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

// readResponse reads and closes the body of resp. It decodes the body as JSON into the last argument, unless that is
// nil.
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
		return fmt.Errorf("%w: cannot decode the response as JSON: %w", ErrNotAdmin, err)
	}
	return nil
}

// unknownField matches the error message with which a node rejects a request that has an unknown JSON field. It
// captures the field's name.
var unknownField = regexp.MustCompile(`unknown field "(\w+)"`)

// explainUnsupported returns an error that says that the node's version does not support the named route or request
// field. If it cannot fetch the node's version, it returns the error that it was given.
func (c *Client) explainUnsupported(ctx context.Context, what string, why error) error {
	s, err := c.Status(ctx)
	switch {
	case errors.Is(err, ErrProxy):
		return err
	case err != nil:
		return why
	}
	return &Error{Code: http.StatusNotFound, Message: fmt.Sprintf("%s runs %s, which does not support %q", s.Node,
		cmp.Or(s.Version, "an unknown version"), what), Hint: "Upgrade the node. If its version has this command " +
		"and these flags, you can instead use that version's dc_admin."}
}

// transportError prepares an HTTP client error for display. It removes the URL, which the operator never typed. If the
// connection was made and ctx is not done, the listener probably speaks another protocol, so the result also wraps
// ErrNotAdmin.
func transportError(ctx context.Context, err error) error {
	if outer, ok := errors.AsType[*url.Error](err); ok {
		err = outer.Err
	}
	if errors.Is(err, ErrUnreachable) || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotAdmin, err)
}
