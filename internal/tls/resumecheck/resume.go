package resumecheck

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// A Kind is a way in which TLS resumes sessions.
type Kind int

// The kinds.
const (
	ID12     Kind = iota // TLS 1.2, by the ID of a session that the server keeps
	Ticket12             // TLS 1.2, by a ticket
	Ticket13             // TLS 1.3, by a ticket
)

// Kinds are all kinds.
var Kinds = [...]Kind{ID12, Ticket12, Ticket13}

func (k Kind) String() string {
	return [...]string{"TLS 1.2 ids", "TLS 1.2 tickets", "TLS 1.3 tickets"}[k]
}

// MarshalText gives the kind's name.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// patience bounds one connection.
const connTimeout = 5 * time.Second

// storeDelay is how long a server is given to store a session.
const storeDelay = 200 * time.Millisecond

// ticketTimeout bounds the wait for a ticket after the handshake.
const ticketTimeout = 2 * time.Second

// A Server is one that is asked.
type Server struct {
	Address      string // HOST:PORT, as it was given
	Name         string // for SNI; may be empty
	resolved     string // one IP address of it
	hadHandshake bool   // a handshake has succeeded
}

// find settles on one address of a name: another may be another machine.
func (s *Server) resolve(ctx context.Context) error {
	if s.resolved != "" {
		return nil
	}
	host, port, err := net.SplitHostPort(s.Address)
	if err != nil {
		return err
	}
	addrs, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return err
	}
	s.resolved = net.JoinHostPort(addrs[0], port)
	return nil
}

// A Session is what a server gave, and what belongs to it.
type Session struct {
	kind   Kind
	state  *tls.ClientSessionState // of a ticket
	ticket []byte
	id     []byte // of ID12
	hello  []byte // the ClientHello, without its record's header
	leaf   *x509.Certificate
}

// KeyName is what most servers write at the start of each ticket: the name of its key.
func (s *Session) KeyName() []byte { return s.ticket[:min(16, len(s.ticket))] }

// ErrNoSession says that a server gave neither a ticket nor an ID.
var ErrNoSession = errors.New("the server gave nothing to resume with")

// Begin makes a new session at a server. A server that gives none is ErrNoSession.
func NewSession(ctx context.Context, s *Server, kind Kind) (*Session, error) {
	got := &Session{kind: kind}
	cache := &singleSessionCache{received: make(chan *tls.ClientSessionState, 1)}
	wire, conn, err := connect(ctx, s, kind, cache)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	got.leaf = conn.ConnectionState().PeerCertificates[0]
	if kind == ID12 {
		got.hello, got.id = wire.clientHello(), wire.serverID()
		if len(got.id) == 0 {
			return got, ErrNoSession
		}
		return got, nil
	}
	if got.state = cache.wait(conn); got.state == nil {
		return got, ErrNoSession
	}
	if got.ticket, _, err = got.state.ResumptionState(); err != nil {
		return got, err
	}
	if len(got.ticket) <= 32 { // the ID of a session in the server's own cache
		return got, ErrNoSession
	}
	return got, nil
}

// Resumes tells whether a server resumes a session.
func Resumes(ctx context.Context, s *Server, x *Session) (bool, error) {
	if x.kind == ID12 {
		if resumed, err := resumesID(ctx, s, x); err != nil || resumed {
			return resumed, err
		}
		// OpenSSL ends the handshake before it stores the session.
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(storeDelay):
		}
		return resumesID(ctx, s, x)
	}
	_, conn, err := connect(ctx, s, x.kind, &singleSessionCache{offered: x.state, received: make(chan *tls.ClientSessionState, 1)})
	if err != nil {
		return false, err
	}
	defer conn.Close()
	return conn.ConnectionState().DidResume, nil
}

// connect makes a connection on which a session can be resumed only in the way of its kind.
func connect(ctx context.Context, s *Server, kind Kind, cache tls.ClientSessionCache) (*recordingConn, *tls.Conn, error) {
	if err := s.resolve(ctx); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connTimeout)
	defer cancel()
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", s.resolved)
	if err != nil {
		return nil, nil, err
	}
	wire := &recordingConn{Conn: raw}
	cfg := &tls.Config{
		ServerName: s.Name,
		// No secret is sent, and a certificate that others don't trust resumes as well.
		InsecureSkipVerify: true,
		MinVersion:         tls.VersionTLS12,
		MaxVersion:         tls.VersionTLS12,
		ClientSessionCache: cache,
	}
	switch kind {
	case ID12:
		cfg.SessionTicketsDisabled = true
	case Ticket13:
		cfg.MinVersion, cfg.MaxVersion = tls.VersionTLS13, tls.VersionTLS13
	}
	conn := tls.Client(wire, cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, nil, handshakeError{err}
	}
	s.hadHandshake = true
	return wire, conn, nil
}

// A handshakeError is a handshake that a server did not finish, such as one of a version that it does not speak.
type handshakeError struct{ error }

func (e handshakeError) Unwrap() error { return e.error }

// A catcher is a session cache for one connection.
type singleSessionCache struct {
	offered  *tls.ClientSessionState
	received chan *tls.ClientSessionState
	once     sync.Once
}

func (c *singleSessionCache) Get(string) (*tls.ClientSessionState, bool) {
	return c.offered, c.offered != nil
}

func (c *singleSessionCache) Put(_ string, s *tls.ClientSessionState) {
	if s != nil {
		c.once.Do(func() { c.received <- s })
	}
}

// wait gives the session that comes with the handshake, or after it. TLS 1.3 brings it with the first data, which some
// servers only send when they are asked for a page.
func (c *singleSessionCache) wait(conn *tls.Conn) *tls.ClientSessionState {
	select {
	case s := <-c.received:
		return s
	default:
	}
	_ = conn.SetDeadline(time.Now().Add(ticketTimeout))
	_, _ = conn.Write([]byte("HEAD / HTTP/1.0\r\n\r\n"))
	read := make(chan struct{})
	go func() {
		defer close(read)
		b := make([]byte, 4096)
		for {
			if _, err := conn.Read(b); err != nil {
				return
			}
		}
	}()
	select {
	case s := <-c.received:
		return s
	case <-read:
	}
	select {
	case s := <-c.received:
		return s
	default:
		return nil
	}
}

// A Result is whether a server resumes what another has begun.
type Result struct {
	Kind    Kind   `json:"kind"`
	From    string `json:"from"`
	At      string `json:"at"`
	Resumed bool   `json:"resumed"`
	Cause   string `json:"cause,omitempty"` // the likeliest, if not
	began   bool   // the first server made a connection of this kind
}

// The causes.
const (
	TicketsOff        = "tickets off"
	NoIDs             = "it keeps no sessions"
	OwnNotResumed     = "it does not resume its own: the address is several machines, or it has just taken new keys"
	NotShared         = "keys not shared"
	ProbablyNotShared = "keys not shared, as far as can be told: its tickets don't name their key"
	Certificate       = "shared, but refused: other certificate"
	Refused           = "shared, but refused: other certificate of the default server, client CAs or server name?"
	IDsNotShared      = "its session cache is not shared"
)

// Ask has each server resume what each other has begun, and its own first.
func CheckAll(ctx context.Context, servers []*Server) (results []Result, err error) {
	for _, s := range servers {
		if err := s.resolve(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Address, err)
		}
	}
	for _, kind := range Kinds {
		for _, from := range servers {
			for _, at := range servers {
				r, err := checkPair(ctx, kind, from, at)
				if err != nil {
					return results, err
				}
				results = append(results, r)
			}
		}
	}
	return results, nil
}

func checkPair(ctx context.Context, kind Kind, from, at *Server) (Result, error) {
	r := Result{Kind: kind, From: from.Address, At: at.Address}
	x, err := NewSession(ctx, from, kind)
	var refused handshakeError
	r.began = !errors.As(err, &refused)
	switch {
	case errors.Is(err, ErrNoSession) && kind == ID12:
		r.Cause = NoIDs
		return r, nil
	case errors.Is(err, ErrNoSession):
		r.Cause = TicketsOff
		return r, nil
	case ctx.Err() != nil:
		return r, ctx.Err()
	case !r.began:
		r.Cause = from.describeHandshakeFailure(refused)
		return r, nil
	case err != nil:
		return r, fmt.Errorf("%s: %w", from.Address, err)
	}
	switch r.Resumed, err = Resumes(ctx, at, x); {
	case ctx.Err() != nil:
		return r, ctx.Err()
	case errors.As(err, &refused):
		r.Cause = at.describeHandshakeFailure(refused)
	case err != nil:
		return r, fmt.Errorf("%s: %w", at.Address, err)
	case !r.Resumed:
		r.Cause = likelyCause(ctx, x, from, at)
	}
	return r, nil
}

// without says why there was no handshake. Servers that choose their certificate by the name refuse who names none.
func (s *Server) describeHandshakeFailure(refused handshakeError) string {
	text := "no handshake: " + refused.Error()
	if s.Name == "" && !s.hadHandshake {
		text += " (asked for no name: -resume-name gives one)"
	}
	return text
}

// cause is the likeliest reason for which a server did not resume a session.
func likelyCause(ctx context.Context, x *Session, from, at *Server) string {
	switch {
	case x.kind == ID12:
		if own, err := Resumes(ctx, from, x); from != at && own && err == nil {
			return IDsNotShared
		}
		return NoIDs
	case from == at:
		return OwnNotResumed
	}
	own, err := NewSession(ctx, at, x.kind)
	if err != nil {
		return TicketsOff
	}
	if bytes.Equal(own.KeyName(), x.KeyName()) {
		if !own.leaf.Equal(x.leaf) {
			return Certificate
		}
		return Refused
	}
	if again, err := NewSession(ctx, at, x.kind); err == nil && !bytes.Equal(again.KeyName(), own.KeyName()) {
		return ProbablyNotShared
	}
	return NotShared
}

// Everywhere tells whether each server resumes what another began. By tickets is enough: few fleets share session IDs.
// A version of TLS that no server speaks doesn't count.
func AllResume(results []Result) bool {
	var began [len(Kinds)]bool
	for _, r := range results {
		began[r.Kind] = began[r.Kind] || r.began
	}
	refused, given := false, false
	for _, r := range results {
		if r.Kind != ID12 && began[r.Kind] {
			refused = refused || !r.Resumed
			given = given || r.Resumed
		}
	}
	if given {
		return !refused
	}
	for _, r := range results { // no tickets: then by IDs
		if r.Kind == ID12 && !r.Resumed {
			return false
		}
	}
	return true
}
