package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Record describes one Redis or memcached key and, optionally, its value.
type Record struct {
	Key     string     `json:"key"` // Key is the record's key, in hex.
	Type    string     `json:"type"`
	Expires *time.Time `json:"expires,omitempty"`
	Size    *int       `json:"size,omitempty"` // value size in bytes; omitted in listings and above 4 MiB
	Data    string     `json:"data,omitempty"` // hex-encoded value, if requested
}

// A RecordList is the response to POST /v1/records.
type RecordList struct {
	Records []Record `json:"records"`
	More    bool     `json:"more"` // true if the list was truncated at the limit
}

type (
	recordsRequest struct {
		DB     uint8  `json:"db"`
		Prefix string `json:"prefix,omitempty"` // Prefix restricts the list to keys that start with it. It is in hex.
		Limit  int    `json:"limit"`
	}
	recordRequest struct {
		DB   uint8  `json:"db"`
		Key  string `json:"key"` // Key is the record's key, in hex.
		Data bool   `json:"data,omitempty"`
	}
)

// String formats the request for the audit log. It truncates the key prefix, because a key may identify a user.
func (r recordsRequest) String() string {
	return fmt.Sprintf("{DB:%d Prefix:%s Limit:%d}", r.DB, truncateID(r.Prefix), r.Limit)
}

func (r recordRequest) String() string {
	return fmt.Sprintf("{DB:%d Key:%s Data:%t}", r.DB, truncateID(r.Key), r.Data)
}

// handleRecords registers the /v1/records routes if the node stores records (Redis and memcached keys).
func (s *Server) handleRecords() {
	keyspace := optional.Of(s.node).Keyspace
	if m, ok := s.node.(Memory); ok {
		keyspace = m.Records
	}
	if keyspace == nil {
		return
	}
	s.mux.HandleFunc("POST /v1/records", operationHandler(s, s.readCtx, readTimeout,
		func(ctx context.Context, req recordsRequest) (any, error) {
			list, err := listRecords(ctx, keyspace, req)
			return list, recordError(err, req.DB)
		}))
	s.mux.HandleFunc("POST /v1/records/get", operationHandler(s, s.readCtx, readTimeout,
		func(ctx context.Context, req recordRequest) (any, error) {
			record, err := getRecord(ctx, keyspace, req)
			return record, recordError(err, req.DB)
		}))
	s.mux.HandleFunc("POST /v1/records/delete", operationHandler(s, s.changeCtx, changeTimeout,
		func(ctx context.Context, req recordRequest) (any, error) {
			return struct{}{}, recordError(deleteRecord(ctx, keyspace, req), req.DB)
		}))
	s.mux.HandleFunc("POST "+flushDatabasePath, operationHandler(s, s.changeCtx, changeTimeout,
		func(ctx context.Context, req flushDatabaseRequest) (any, error) {
			return s.flushDatabase(ctx, keyspace, req)
		}))
}

// recordError converts the error of a request for the records of database db.
func recordError(err error, db uint8) error {
	switch {
	case err == wire.NotOK:
		return &Error{Code: http.StatusNotFound, Message: fmt.Sprintf("there is no such record in database %d", db)}
	case err == wire.IDRange:
		return badRequest(fmt.Sprintf("a key must have at most %d bytes and must not start with distcache's "+
			"reserved prefix", wire.MaxWideKey))
	case err == wire.DataRange:
		return badRequest("the collection is too large to show its value; read it with a Redis client")
	}
	return err
}

// listRecords returns up to req.Limit records whose keys start with req.Prefix, in scan order. It does not read their
// values.
func listRecords(ctx context.Context, s store.Keyspace, req recordsRequest) (list RecordList, err error) {
	prefix, err := hex.DecodeString(req.Prefix)
	if err != nil {
		return list, badRequest("the prefix is not in hex")
	}
	if req.Limit < 1 || req.Limit > MaxList || req.DB >= wire.Databases {
		return list, badRequest(fmt.Sprintf("the limit must be 1 to %d, and the database 0 to %d", MaxList,
			wire.Databases-1))
	}
	list.Records = []Record{}
	seen := make(map[string]bool) // a scan may return a key twice
	for cursor := uint64(0); ; {
		const step = 1000
		found, next, err := s.Scan(ctx, req.DB, cursor, step, prefix)
		if err != nil {
			return list, err
		}
		var names []store.Name
		for _, f := range found {
			if !seen[f.Key] && !internalkey.IsReserved(f.Key) {
				seen[f.Key] = true
				names = append(names, store.Name{DB: req.DB, Key: f.Key})
			}
		}
		for part := range slices.Chunk(names, wire.MaxChange/codec.NameSize(wire.MaxWideKey)) {
			records, err := s.Read(ctx, part, 0)
			if err != nil {
				return list, err
			}
			for i := range records {
				switch {
				case records[i].Version == 0: // the record was deleted or expired after the scan
				case len(list.Records) == req.Limit:
					list.More = true
					return list, nil
				default:
					list.Records = append(list.Records, describe(part[i].Key, &records[i]))
				}
			}
		}
		if cursor = next; cursor == 0 {
			return list, nil
		}
	}
}

func describe(key string, r *wire.Record) Record {
	out := Record{Key: hex.EncodeToString([]byte(key)), Type: r.Type.String()}
	if r.Timeout > 0 {
		at := time.Now().Add(r.Timeout).UTC().Truncate(time.Second)
		out.Expires = &at
	}
	return out
}

// name validates the request and returns the database and decoded key that it refers to. Keys reserved for distcache's
// internal use are rejected.
func (r recordRequest) name() (store.Name, error) {
	key, err := hex.DecodeString(r.Key)
	if err != nil {
		return store.Name{}, badRequest("the key is not in hex")
	}
	if len(key) > wire.MaxWideKey || internalkey.IsReserved(key) || r.DB >= wire.Databases {
		return store.Name{}, wire.IDRange
	}
	return store.Name{DB: r.DB, Key: string(key)}, nil
}

func getRecord(ctx context.Context, s store.Keyspace, req recordRequest) (Record, error) {
	name, err := req.name()
	if err != nil {
		return Record{}, err
	}
	records, err := s.Read(ctx, []store.Name{name}, store.Values)
	tooLarge := err == wire.DataRange
	if tooLarge && !req.Data {
		records, err = s.Read(ctx, []store.Name{name}, 0)
	}
	if err != nil {
		return Record{}, err
	}
	r := &records[0]
	if r.Version == 0 {
		return Record{}, wire.NotOK
	}
	out, size := describe(name.Key, r), len(r.Value)
	if !tooLarge {
		out.Size = &size
	}
	if req.Data {
		out.Data = hex.EncodeToString(r.Value)
	}
	return out, nil
}

func deleteRecord(ctx context.Context, s store.Keyspace, req recordRequest) error {
	name, err := req.name()
	if err != nil {
		return err
	}
	_, err = s.Commit(ctx, []wire.Part{{Do: wire.DoErase, DB: name.DB, Key: []byte(name.Key),
		If: wire.Condition{If: wire.IfPresent}}})
	if errors.Is(err, wire.OtherVersion) {
		return wire.NotOK
	}
	return err
}

// Records lists up to limit records in database db whose keys start with prefix.
func (c *Client) Records(ctx context.Context, db uint8, prefix string, limit int) (list RecordList, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/records", recordsRequest{db, hex.EncodeToString([]byte(prefix)), limit},
		&list)
	return list, err
}

// Record returns the record with the given key in database db. The result includes the value only if data is set.
func (c *Client) Record(ctx context.Context, db uint8, key string, data bool) (record Record, err error) {
	req := recordRequest{db, hex.EncodeToString([]byte(key)), data}
	err = c.call(ctx, http.MethodPost, "/v1/records/get", req, &record)
	return record, err
}

// DeleteRecord deletes the record with the given key from database db.
func (c *Client) DeleteRecord(ctx context.Context, db uint8, key string) error {
	req := recordRequest{DB: db, Key: hex.EncodeToString([]byte(key))}
	return c.call(ctx, http.MethodPost, "/v1/records/delete", req, nil)
}
