package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// Sessions are what an operator can do with the sessions themselves. Errors are as [Node] has them.
type Sessions interface {
	// Backup writes all sessions.
	Backup(ctx context.Context, w io.Writer) error
	// Restore puts the sessions of a backup in the place of all others. Unless discard is set, there must be none.
	Restore(ctx context.Context, r io.Reader, discard bool) (raftstore.Restored, error)
	// FlushSessions drops all sessions, FlushRecords all records; they tell how many there were.
	FlushSessions(ctx context.Context) (dropped int, err error)
	FlushRecords(ctx context.Context) (dropped int, err error)
	// Session looks one up. Without it the error is wire.NotOK.
	Session(ctx context.Context, id []byte, withData bool) (raftstore.Session, error)
	// List gives those whose ids begin with a prefix, at most so many, and whether there are more.
	List(ctx context.Context, prefix []byte, limit int, withData bool) (list []raftstore.Session, more bool, err error)
	// Remove removes one. Without it the error is wire.NotOK.
	Remove(ctx context.Context, id []byte) error
}

// MaxList is the most sessions in one answer, without their data.
const MaxList = 10_000

// MaxListData is the most sessions in one answer with their data.
const MaxListData = 50

// transferIdleTimeout is how long a client may take for the next piece of a backup.
const transferIdleTimeout = 30 * time.Second

type (
	flushRequest struct {
		Records bool `json:"records"` // and not the sessions
	}
	flushResponse struct {
		Dropped int `json:"dropped"`
	}
	backupRequest  struct{}
	sessionRequest struct {
		ID   string `json:"id"` // in hex
		Data bool   `json:"data,omitempty"`
	}
	sessionsRequest struct {
		Prefix string `json:"prefix,omitempty"` // in hex
		Limit  int    `json:"limit"`
		Data   bool   `json:"data,omitempty"`
	}
	// A SessionList is the answer to a list.
	SessionList struct {
		Sessions []raftstore.Session `json:"sessions"`
		More     bool                `json:"more"` // than were asked for
	}
)

// String is what the log has of a request: the whole id is what a client needs to resume the session.
func (r sessionRequest) String() string {
	return fmt.Sprintf("{ID:%s Data:%t}", truncateID(r.ID), r.Data)
}

func (r sessionsRequest) String() string {
	return fmt.Sprintf("{Prefix:%s Limit:%d Data:%t}", truncateID(r.Prefix), r.Limit, r.Data)
}

func truncateID(id string) string {
	if len(id) <= 8 {
		return id
	}
	return id[:8] + "…"
}

func (s *Server) handleSessions() {
	s.mux.HandleFunc("POST /v1/flush", operationHandler(s, s.changeCtx, changeTimeout, s.flush))
	s.mux.HandleFunc("POST /v1/session", operationHandler(s, s.readCtx, readTimeout, s.session))
	s.mux.HandleFunc("POST /v1/sessions", operationHandler(s, s.readCtx, readTimeout, s.list))
	s.mux.HandleFunc("POST /v1/end", operationHandler(s, s.changeCtx, changeTimeout, s.removeSession))
	s.mux.HandleFunc("POST /v1/backup", s.backup)
	s.mux.HandleFunc("POST "+restorePath, s.restore)
}

func (s *Server) flush(ctx context.Context, req flushRequest) (any, error) {
	flush := s.node.FlushSessions
	if req.Records {
		flush = s.node.FlushRecords
	}
	n, err := flush(ctx)
	return flushResponse{n}, err
}

func (s *Server) session(ctx context.Context, req sessionRequest) (any, error) {
	id, err := hex.DecodeString(req.ID)
	if err != nil {
		return nil, badRequest("the ID is not in hex")
	}
	one, err := s.node.Session(ctx, id, req.Data)
	return one, sessionError(err)
}

func (s *Server) list(ctx context.Context, req sessionsRequest) (any, error) {
	prefix, err := hex.DecodeString(req.Prefix)
	maxLimit := MaxList
	if req.Data {
		maxLimit = MaxListData
	}
	switch {
	case err != nil:
		return nil, badRequest("the prefix is not in hex")
	case req.Limit < 1 || req.Limit > maxLimit:
		return nil, badRequest(fmt.Sprintf("the limit must be 1 to %d, or at most "+
			"%d with session data", MaxList, MaxListData))
	}
	list, more, err := s.node.List(ctx, prefix, req.Limit, req.Data)
	return SessionList{list, more}, err
}

func (s *Server) removeSession(ctx context.Context, req sessionRequest) (any, error) {
	id, err := hex.DecodeString(req.ID)
	if err != nil {
		return nil, badRequest("the ID is not in hex")
	}
	return struct{}{}, sessionError(s.node.Remove(ctx, id))
}

// absent makes an answer of the status for a session that is not there.
func sessionError(err error) error {
	if err == wire.NotOK {
		return &Error{Code: http.StatusNotFound, Message: "there is no such session"}
	}
	return err
}

// backup sends the sessions. After the first byte an error can only end the connection: the client finds that the
// backup is cut off.
func (s *Server) backup(w http.ResponseWriter, r *http.Request) {
	if err := decode(r.Body, new(backupRequest)); err != nil {
		respondError(w, err)
		return
	}
	ctx, cancel := s.streamContext(r)
	defer cancel()
	log := s.logRequest(r, backupRequest{})
	out := &idleTimeoutStream{w: w, control: http.NewResponseController(w)}
	err := s.explainNoLeader(ctx, s.node.Backup(ctx, out))
	switch {
	case err == nil:
		log.Info("admin request completed", "bytes", out.bytes)
		return
	case out.bytes == 0:
		respondError(w, err)
	}
	log.Warn("admin request failed", "error", err, "bytes", out.bytes)
	if out.bytes > 0 {
		panic(http.ErrAbortHandler)
	}
}

// streamContext bounds a call that goes on only as long as its client is there.
func (s *Server) streamContext(r *http.Request) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(r.Context(), compactTimeout)
	stop := context.AfterFunc(s.readCtx, cancel)
	return ctx, func() { stop(); cancel() }
}

const restorePath = "/v1/restore"

func (s *Server) restore(w http.ResponseWriter, r *http.Request) {
	discard := r.URL.Query().Get("discard") == "true"
	ctx, cancel := s.streamContext(r)
	defer cancel()
	log := s.logRequest(r, struct{ Discard bool }{discard})
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(compactTimeout + responseTimeout))
	done, err := s.node.Restore(ctx, &idleTimeoutStream{r: r.Body, control: control}, discard)
	if err = s.explainNoLeader(ctx, err); err != nil {
		log.Warn("admin request failed", "error", err)
		if errors.Is(err, raftstore.ErrOccupied) {
			err = &Error{Code: http.StatusConflict, Message: err.Error(), Hint: "Use -discard to replace the " +
				"existing data."}
		}
		respondError(w, err)
		return
	}
	log.Info("admin request completed", "sessions", done.Sessions)
	respond(w, done)
}

// A patient transfer gives the client time for each piece, and not for the whole.
type idleTimeoutStream struct {
	w       io.Writer
	r       io.Reader
	control *http.ResponseController
	bytes   int64
}

func (p *idleTimeoutStream) Write(b []byte) (int, error) {
	_ = p.control.SetWriteDeadline(time.Now().Add(transferIdleTimeout))
	n, err := p.w.Write(b)
	if p.bytes == 0 && err == nil { // what follows is an answer, also if it is cut off before a buffer is full
		err = p.control.Flush()
	}
	p.bytes += int64(n)
	return n, err
}

func (p *idleTimeoutStream) Read(b []byte) (int, error) {
	_ = p.control.SetReadDeadline(time.Now().Add(transferIdleTimeout))
	return p.r.Read(b)
}
