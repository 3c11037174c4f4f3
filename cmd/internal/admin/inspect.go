package admin

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/monitoring/hot"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/monitoring/keyprefix"
	"github.com/distcache/distcache/wire"
)

const (
	hotPath        = "/v1/hot"
	keySummaryPath = "/v1/records/summary"

	// KeySummaryTimeout is how long a node works on a KeySummary.
	KeySummaryTimeout = 5 * time.Minute
)

// HandleInspection registers the routes that find the hot keys and the large prefixes of store, if it has an
// [inspect.Inspector]. It must not be called after Serve.
func (s *Server) HandleInspection(store any) {
	inspector := inspect.Of(store)
	if inspector == nil {
		return
	}
	s.mux.HandleFunc("POST "+hotPath, operationHandler(s, s.readCtx, hot.MaxDuration+readTimeout,
		func(ctx context.Context, req hotRequest) (any, error) {
			q := hot.Query{Duration: seconds(req.Seconds).Round(time.Millisecond), DB: req.DB}
			if err := q.Check(); err != nil {
				return nil, badRequest(err.Error())
			}
			return inspector.Hot(ctx, q)
		}))
	s.mux.HandleFunc("POST "+keySummaryPath, operationHandler(s, s.readCtx, KeySummaryTimeout,
		func(ctx context.Context, req keySummaryRequest) (any, error) {
			return summarizeKeys(ctx, inspector, req)
		}))
}

type hotRequest struct {
	Seconds float64 `json:"seconds"`
	DB      *uint8  `json:"db,omitempty"` // nil for all requests
}

// String formats the request for the audit log.
func (r hotRequest) String() string {
	b, _ := json.Marshal(r)
	return string(b)
}

// Hot counts the requests at all nodes for q.Duration.
func (c *Client) Hot(ctx context.Context, q hot.Query) (report hot.Report, err error) {
	err = c.call(ctx, http.MethodPost, hotPath, hotRequest{q.Duration.Seconds(), q.DB}, &report)
	return report, err
}

// A KeySummary says which keys fill the store.
type KeySummary struct {
	Keys  int64 `json:"keys"`
	Bytes int64 `json:"bytes"`
	// Groups start with the most bytes. Every key is in exactly one group.
	Groups []KeyGroup `json:"groups"`
}

// A KeyGroup describes the keys of one database that have a prefix, and are in no group with a longer prefix.
type KeyGroup struct {
	DB uint8 `json:"db"`
	// Prefix is in hex. The group with the prefix of the request has the database's other keys.
	Prefix       string `json:"prefix"`
	Keys         int64  `json:"keys"`
	Bytes        int64  `json:"bytes"`
	LargestKey   string `json:"largest_key"` // in hex
	LargestBytes int64  `json:"largest_bytes"`
}

type keySummaryRequest struct {
	DB     *uint8 `json:"db,omitempty"`     // nil for all databases
	Prefix string `json:"prefix,omitempty"` // in hex
	Limit  int    `json:"limit"`            // the number of groups per database, apart from that of the other keys
}

// String formats the request for the audit log. It leaves out the prefix, which may be part of a cookie.
func (r keySummaryRequest) String() string {
	r.Prefix = ""
	b, _ := json.Marshal(r)
	return string(b)
}

func summarizeKeys(ctx context.Context, inspector inspect.Inspector, req keySummaryRequest) (KeySummary, error) {
	prefix, err := hex.DecodeString(req.Prefix)
	if err != nil {
		return KeySummary{}, badRequest("the prefix is not in hex")
	}
	if req.Limit < 1 || req.Limit > MaxList || req.DB != nil && *req.DB >= wire.Databases {
		return KeySummary{}, badRequest(fmt.Sprintf("the limit must be 1 to %d, and the database 0 to %d", MaxList,
			wire.Databases-1))
	}
	summary := KeySummary{Groups: []KeyGroup{}}
	for db := range uint8(wire.Databases) {
		if req.DB != nil && *req.DB != db {
			continue
		}
		tree := keyprefix.Tree{Common: string(prefix)}
		if err := inspector.WalkSizes(ctx, db, prefix, tree.Add); err != nil {
			return KeySummary{}, err
		}
		for _, g := range tree.Largest(req.Limit) {
			summary.Keys += g.Keys
			summary.Bytes += g.Bytes
			summary.Groups = append(summary.Groups, KeyGroup{DB: db, Prefix: hex.EncodeToString([]byte(g.Prefix)),
				Keys: g.Keys, Bytes: g.Bytes, LargestKey: hex.EncodeToString([]byte(g.Largest)),
				LargestBytes: g.LargestBytes})
		}
	}
	slices.SortStableFunc(summary.Groups, func(a, b KeyGroup) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return summary, nil
}

// KeySummary groups the keys that start with prefix, in database db or in all databases if db is nil. It returns at
// most limit groups per database, and one for the other keys.
func (c *Client) KeySummary(ctx context.Context, db *uint8, prefix string, limit int) (s KeySummary, err error) {
	req := keySummaryRequest{DB: db, Prefix: hex.EncodeToString([]byte(prefix)), Limit: limit}
	err = c.call(ctx, http.MethodPost, keySummaryPath, req, &s)
	return s, err
}
