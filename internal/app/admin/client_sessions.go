package admin

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/distcache/distcache/raftstore"
)

// Flush drops all sessions of the cluster, or all records, and tells how many there were.
func (c *Client) Flush(ctx context.Context, records bool) (dropped int, err error) {
	var reply flushResponse
	err = c.call(ctx, http.MethodPost, "/v1/flush", flushRequest{records}, &reply)
	return reply.Dropped, err
}

// Session looks a session up.
func (c *Client) Session(ctx context.Context, id []byte, withData bool) (one raftstore.Session, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/session", sessionRequest{hex.EncodeToString(id), withData}, &one)
	return one, err
}

// List gives the sessions whose ids begin with a prefix, at most so many.
func (c *Client) List(ctx context.Context, prefix []byte, limit int, withData bool) (list SessionList, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/sessions", sessionsRequest{hex.EncodeToString(prefix), limit, withData},
		&list)
	return list, err
}

// RemoveSession removes a session.
func (c *Client) RemoveSession(ctx context.Context, id []byte) error {
	return c.call(ctx, http.MethodPost, "/v1/end", sessionRequest{ID: hex.EncodeToString(id)}, nil)
}

// Backup gives all sessions as a backup, which [raftstore.ReadBackup] can check. One that the node could not finish is
// cut off.
func (c *Client) Backup(ctx context.Context) (io.ReadCloser, error) {
	resp, err := c.sendChecked(ctx, http.MethodPost, "/v1/backup", strings.NewReader("{}"))
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Restore puts the sessions of a backup in the place of all others. Unless discard is set, there must be none.
func (c *Client) Restore(ctx context.Context, backup io.Reader, discard bool) (done raftstore.Restored, err error) {
	resp, err := c.sendChecked(ctx, http.MethodPost, fmt.Sprintf("%s?discard=%t", restorePath, discard), backup)
	if err != nil {
		return done, err
	}
	err = readResponse(ctx, resp, &done)
	return done, err
}
