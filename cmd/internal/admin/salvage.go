package admin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// lostTrailer is the HTTP trailer that says how many damaged sessions and records a salvaged backup leaves out.
const lostTrailer = "Distcache-Lost-Items"

// A Salvager is a Node that can back up the intact items of a damaged state file.
type Salvager interface {
	Salvage(ctx context.Context, w io.Writer) (lost uint64, err error)
}

// salvage writes a backup of the node's intact items to body, and sets lostTrailer in the response's header.
func (s *Server) salvage(ctx context.Context, body io.Writer, header http.Header) error {
	node, ok := s.node.(Salvager)
	if !ok {
		return errMemory
	}
	header.Set("Trailer", lostTrailer)
	lost, err := node.Salvage(ctx, body)
	if err != nil {
		return err
	}
	header.Set(lostTrailer, strconv.FormatUint(lost, 10))
	return nil
}

// Salvage is like Backup, but the node leaves out damaged sessions and records instead of failing. Salvage passes the
// backup to receive, which must read it to the end. It returns the number of items left out.
func (c *Client) Salvage(ctx context.Context, receive func(io.Reader) error) (lost uint64, err error) {
	resp, err := c.sendChecked(ctx, http.MethodPost, "/v1/backup", strings.NewReader(`{"salvage":true}`))
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if err := receive(resp.Body); err != nil {
		return 0, err
	}
	lost, err = strconv.ParseUint(resp.Trailer.Get(lostTrailer), 10, 64)
	if err != nil {
		return 0, errors.New("the node did not report how many sessions and records it left out")
	}
	return lost, nil
}
