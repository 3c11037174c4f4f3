package admin

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

const watchPath = "/v1/watch"

// shownIDBytes is how many bytes of a session ID an Event has: enough to recognize the ID, but too few to use it.
const shownIDBytes = 6

// A WatchRequest selects the events that POST /v1/watch sends.
type WatchRequest struct {
	After  string `json:"after,omitempty"`  // After is the position to resume from. If empty, the watch starts now.
	Kinds  string `json:"kinds"`            // Kinds is a comma-separated list, as parsed by wire.ParseKinds.
	DB     *uint8 `json:"db,omitempty"`     // DB restricts the events of records to one database, unless it is nil.
	Prefix string `json:"prefix,omitempty"` // Prefix is the start of the keys, channels or session IDs, in hex.
}

// String formats the request for the audit log. It truncates the prefix, which may be a whole session ID.
func (r WatchRequest) String() string {
	db := "any"
	if r.DB != nil {
		db = fmt.Sprint(*r.DB)
	}
	return fmt.Sprintf("{After:%s Kinds:%s DB:%s Prefix:%s}", r.After, r.Kinds, db, truncateID(r.Prefix))
}

// An Event describes a change or a published message. It never contains a value or a whole TLS session ID.
type Event struct {
	Position string  `json:"position,omitempty"`
	Kind     string  `json:"kind"`
	DB       *uint8  `json:"db,omitempty"`       // DB is the database of a record.
	Key      *string `json:"key,omitempty"`      // Key is a record's key or a message's channel, in hex.
	ID       string  `json:"id,omitempty"`       // ID is the first bytes of a session's ID, in hex.
	IDBytes  int     `json:"id_bytes,omitempty"` // IDBytes is the length of the whole session ID.
	Size     *int    `json:"size,omitempty"`     // Size is the length of a message in bytes.
	Rule     string  `json:"rule,omitempty"`     // Rule is the pattern of the access rule that owns a private channel.
}

// An EventBatch is one line of the response to POST /v1/watch. While nothing happens, a node sends an empty batch about
// every codec.MaxWatchWait.
type EventBatch struct {
	Events []Event `json:"events,omitempty"`
	Next   string  `json:"next,omitempty"` // Next is the position from which any node can resume after this batch.
	// Missed is set in the last line if the node does not have all events after the requested position.
	Missed bool `json:"missed,omitempty"`
	// Error is set in the last line if the node cannot continue for another reason.
	Error string `json:"error,omitempty"`
}

// handleWatch registers the route /v1/watch if the node has a change feed.
func (s *Server) handleWatch() {
	feed := optional.Of(s.node).Feed
	if m, ok := s.node.(Memory); ok {
		feed = optional.Of(m.Records).Feed
	}
	if feed != nil {
		s.mux.HandleFunc("POST "+watchPath, func(w http.ResponseWriter, r *http.Request) { s.watch(w, r, feed) })
	}
}

// watch streams the events of feed until the client disconnects, the server shuts down or the feed fails.
func (s *Server) watch(w http.ResponseWriter, r *http.Request, feed store.Feed) {
	var req WatchRequest
	if err := decode(r.Body, &req); err != nil {
		respondError(w, err)
		return
	}
	after, filter, err := req.parse()
	if err != nil {
		respondError(w, badRequest(err.Error()))
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.readCtx, cancel)()
	log := s.logRequest(r, req)
	out := &idleTimeoutStream{w: w, control: http.NewResponseController(w)}
	defer func() { log.Info("admin request completed", "bytes", out.bytes) }()
	w.Header().Set("Content-Type", "application/x-ndjson")
	for lines := json.NewEncoder(out); ; {
		batch, err := nextBatch(ctx, feed, &after, filter)
		switch {
		case errors.Is(err, store.ErrMissed):
			batch.Missed = true
		case err != nil && out.bytes == 0:
			respondError(w, s.explainNoLeader(ctx, watchError(err)))
			return
		case err != nil:
			batch.Error = watchError(cmp.Or(ctx.Err(), err)).Error()
		}
		if cmp.Or(err, lines.Encode(batch), out.control.Flush()) != nil {
			return
		}
	}
}

// parse validates the request, and returns its position and its filter.
func (r WatchRequest) parse() (after wire.Position, filter wire.Filter, err error) {
	filter.DB = wire.AnyDB
	if filter.Kinds, err = wire.ParseKinds(r.Kinds); err != nil {
		return after, filter, err
	}
	prefix, err := hex.DecodeString(r.Prefix)
	if err != nil || len(prefix) > wire.MaxWideKey {
		return after, filter, fmt.Errorf("the prefix must be at most %d bytes, in hex", wire.MaxWideKey)
	}
	filter.Prefix = string(prefix)
	if r.DB != nil {
		if filter.DB = *r.DB; filter.DB >= wire.Databases {
			return after, filter, fmt.Errorf("the database must be 0 to %d", wire.Databases-1)
		}
	}
	if r.After != "" {
		after, err = wire.ParsePosition(r.After)
	}
	return after, filter, err
}

// nextBatch waits for the events of feed that follow the position *after, and advances that position. It leaves out
// the events of distcache's internal keys. The filter applies to a private channel under the name that its clients use.
func nextBatch(ctx context.Context, feed store.Feed, after *wire.Position, filter wire.Filter) (EventBatch, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout/2) // The client waits for readTimeout by default.
	defer cancel()
	filters := []wire.Filter{filter}
	if filter.Kinds&wire.Published != 0 {
		private := wire.Filter{Kinds: wire.Published, DB: wire.AnyDB, Prefix: internalkey.PrivateChannelPrefix}
		filters = append(filters, private)
	}
	events, next, err := feed.Events(ctx, *after, filters)
	if err != nil {
		return EventBatch{}, err
	}
	*after = next
	batch := EventBatch{Next: next.String()}
	for _, e := range events {
		var rule string
		if e.Kind == wire.Published {
			rule, _, _ = internalkey.CutPrivateChannel(e.Key)
			e.DB, e.Key = access.VisibleChannel(e.DB, e.Key)
		}
		isInternal := e.Kind&wire.SessionKinds == 0 && internalkey.IsReserved(e.Key)
		isUnwanted := rule != "" && !wire.MatchesAny(filters[:1], e.Kind, e.DB, e.Key)
		if !isInternal && !isUnwanted {
			batch.Events = append(batch.Events, describeEvent(e, rule))
		}
	}
	return batch, nil
}

// describeEvent returns the Event for e. rule is the owner of its channel if e is a private message, and otherwise "".
func describeEvent(e wire.Event, rule string) Event {
	out := Event{Position: e.Position.String(), Kind: e.Kind.String(), Rule: rule}
	switch key := []byte(e.Key); {
	case e.Kind&wire.SessionKinds != 0:
		out.ID, out.IDBytes = hex.EncodeToString(key[:min(len(key), shownIDBytes)]), len(key)
	case e.Kind == wire.Published:
		out.Key, out.Size = new(hex.EncodeToString(key)), new(len(e.Data))
	case e.Kind == wire.Emptied:
		out.DB = &e.DB
	default:
		out.DB, out.Key = &e.DB, new(hex.EncodeToString(key))
	}
	return out
}

// watchError replaces the errors of a feed that would mean little to an operator.
func watchError(err error) error {
	switch {
	case errors.Is(err, context.Canceled):
		return &Error{Code: http.StatusServiceUnavailable, Message: "this node is stopping"}
	case errors.Is(err, context.DeadlineExceeded), err == wire.Disconnected:
		return &Error{Code: http.StatusServiceUnavailable, Message: "this node cannot reach a majority of its cluster",
			Hint: "\"dc_admin members\" shows which nodes are down."}
	}
	return err
}

// Watch calls each for every batch of events that the node sends. It runs until ctx is done or an error occurs, which
// includes an error from each. It returns store.ErrMissed if the node does not have all events after req.After.
func (c *Client) Watch(ctx context.Context, req WatchRequest, each func(EventBatch) error) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	resp, err := c.sendChecked(ctx, http.MethodPost, watchPath, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxResponseBytes)
	for lines.Scan() {
		var batch EventBatch
		switch err := json.Unmarshal(lines.Bytes(), &batch); {
		case err != nil:
			return transportError(ctx, cmp.Or(lines.Err(), err))
		case batch.Missed:
			return store.ErrMissed
		case batch.Error != "":
			return &Error{Code: http.StatusServiceUnavailable, Message: batch.Error}
		}
		if err := each(batch); err != nil {
			return err
		}
	}
	return fmt.Errorf("the connection was lost: %w", cmp.Or(lines.Err(), io.EOF))
}
