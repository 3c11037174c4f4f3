package admin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/nodeerr"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/raftstore"
)

const (
	restorePath = "/v1/restore"
	// restoreDatabasesPath is the route for a restore with skip_db or reassign_db. At restorePath, an older node would
	// ignore these parameters, and restore every database.
	restoreDatabasesPath = "/v1/restore-databases"
)

// A selectiveRestorer is a Node that can skip or reassign databases in a restore.
type selectiveRestorer interface {
	RestoreWith(context.Context, io.Reader, raftstore.RestoreOptions) (raftstore.Restored, error)
}

var _ selectiveRestorer = (*raftstore.Store)(nil)

func isRestore(r *http.Request) bool {
	return r.URL.Path == restorePath || r.URL.Path == restoreDatabasesPath
}

func namesDatabases(with raftstore.RestoreOptions) bool { return len(with.Skip)+len(with.Reassign) > 0 }

func (s *Server) restore(w http.ResponseWriter, r *http.Request) {
	with, err := parseRestoreOptions(r.URL.Query())
	if err != nil {
		respondError(w, err)
		return
	}
	ctx, cancel := s.streamContext(r)
	defer cancel()
	log := s.logRequest(r, with)
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(compactTimeout + responseTimeout))
	done, err := s.restoreFrom(ctx, &idleTimeoutStream{r: r.Body, control: control}, with)
	if err = s.explainNoLeader(ctx, err); err != nil {
		log.Warn("admin request failed", "error", err)
		respondError(w, explainRestoreError(err))
		return
	}
	log.Info("admin request completed", "sessions", done.Sessions)
	respond(w, done)
}

func (s *Server) restoreFrom(ctx context.Context, from io.Reader,
	with raftstore.RestoreOptions) (raftstore.Restored, error) {
	if !namesDatabases(with) {
		return s.node.Restore(ctx, from, with.Discard)
	}
	node, ok := s.node.(selectiveRestorer)
	if !ok {
		return raftstore.Restored{}, errMemory
	}
	return node.RestoreWith(ctx, from, with)
}

// parseRestoreOptions returns the options in the query of a restore.
func parseRestoreOptions(query url.Values) (with raftstore.RestoreOptions, err error) {
	with.Discard = query.Get("discard") == "true"
	if with.Skip, err = parseDatabaseLists(query, "skip_db"); err != nil {
		return with, err
	}
	with.Reassign, err = parseDatabaseLists(query, "reassign_db")
	return with, err
}

// parseDatabaseLists returns the databases in all values of the named parameter, each of which is a list such as
// "1,4-9".
func parseDatabaseLists(query url.Values, name string) ([]int, error) {
	var all dblist.Set
	for _, list := range query[name] {
		for word := range strings.SplitSeq(list, ",") {
			databases, ok := dblist.ParseRange(word)
			if !ok {
				return nil, badRequest(name + " takes numbers from 0 to 63, or ranges such as 4-9, separated by commas")
			}
			all |= dblist.Of(databases...)
		}
	}
	return all.List(), nil
}

// explainRestoreError adds a hint for each reason for which a restore was refused.
func explainRestoreError(err error) error {
	var hints []string
	if errors.Is(err, nodeerr.ErrOccupied) {
		hints = append(hints, "Use -discard to replace the existing data.")
	}
	if c, ok := errors.AsType[*access.Conflict](err); ok {
		hints = append(hints, c.Hint)
	}
	if len(hints) == 0 {
		return err
	}
	return conflict(err.Error(), strings.Join(hints, "\n"))
}

// Restore replaces all sessions and records with the contents of backup. It fails if the cluster already has data,
// unless discard is set.
func (c *Client) Restore(ctx context.Context, backup io.Reader, discard bool) (raftstore.Restored, error) {
	return c.RestoreWith(ctx, backup, raftstore.RestoreOptions{Discard: discard})
}

// RestoreWith is like [Client.Restore], with more options.
func (c *Client) RestoreWith(ctx context.Context, backup io.Reader,
	with raftstore.RestoreOptions) (done raftstore.Restored, err error) {
	path, query := restorePath, url.Values{"discard": {strconv.FormatBool(with.Discard)}}
	if namesDatabases(with) {
		path = restoreDatabasesPath
	}
	if len(with.Skip) > 0 {
		query.Set("skip_db", dblist.Format(with.Skip))
	}
	if len(with.Reassign) > 0 {
		query.Set("reassign_db", dblist.Format(with.Reassign))
	}
	resp, err := c.sendChecked(ctx, http.MethodPost, path+"?"+query.Encode(), backup)
	if err != nil {
		return done, err
	}
	err = readResponse(ctx, resp, &done)
	return done, err
}
