package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/wire"
)

// A TicketSet describes a set of TLS session ticket keys for display. It contains no secret key material.
type TicketSet struct {
	Name  string      `json:"name"`
	Every int64       `json:"every_seconds"` // key rotation interval
	Life  int64       `json:"life_seconds"`  // ticket lifetime
	Keys  []TicketKey `json:"keys"`
	// Agents holds a status report from each dc_client that delivers these ticket keys to TLS servers.
	Agents []tickets.Report `json:"agents"`
}

// A TicketKey describes one key of a TicketSet.
type TicketKey struct {
	ID    string    `json:"id"`
	State string    `json:"state"` // the key's use: "decrypts" (old), "encrypts" (current) or "next" (future)
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
}

type (
	ticketsRequest struct {
		Name string `json:"name,omitempty"` // Name is the name of a ticket key set. An empty name selects all sets.
	}
	ticketsCreateRequest struct {
		Name  string `json:"name"`
		Every int64  `json:"every_seconds"`
		Life  int64  `json:"life_seconds"`
	}
	ticketsRotateRequest struct {
		Name    string `json:"name"`
		DropOld bool   `json:"drop_old,omitempty"`
	}
)

// handleTickets registers the /v1/tickets routes if the node can store TLS session ticket keys.
func (s *Server) handleTickets() {
	lister, ok := s.node.(tickets.Lister)
	if !ok {
		return
	}
	s.mux.HandleFunc("POST /v1/tickets", operationHandler(s, s.readCtx, readTimeout,
		func(ctx context.Context, req ticketsRequest) (any, error) {
			sets, err := ticketSets(ctx, lister, req.Name)
			return sets, ticketSetError(err)
		}))
	// The status page uses this GET route to list the ticket key sets.
	s.mux.HandleFunc("GET /v1/tickets", func(w http.ResponseWriter, r *http.Request) {
		sets, err := ticketSets(r.Context(), lister, "")
		if err != nil {
			respondError(w, s.explainNoLeader(r.Context(), err))
			return
		}
		respond(w, sets)
	})
	s.mux.HandleFunc("POST /v1/tickets/create", operationHandler(s, s.changeCtx, changeTimeout,
		func(ctx context.Context, req ticketsCreateRequest) (any, error) {
			every, life := time.Duration(req.Every)*time.Second, time.Duration(req.Life)*time.Second
			if err := errors.Join(tickets.CheckName(req.Name), tickets.CheckTimes(every, life)); err != nil {
				return nil, badRequest(err.Error())
			}
			_, err := tickets.Create(ctx, lister, req.Name, every, life)
			return struct{}{}, ticketSetError(err)
		}))
	s.mux.HandleFunc("POST /v1/tickets/rotate", operationHandler(s, s.changeCtx, changeTimeout,
		func(ctx context.Context, req ticketsRotateRequest) (any, error) {
			_, err := tickets.Rotate(ctx, lister, req.Name, req.DropOld)
			return struct{}{}, ticketSetError(err)
		}))
	s.mux.HandleFunc("POST /v1/tickets/delete", operationHandler(s, s.changeCtx, changeTimeout,
		func(ctx context.Context, req ticketsRequest) (any, error) {
			return struct{}{}, ticketSetError(tickets.Delete(ctx, lister, req.Name))
		}))
}

// ticketSetError converts tickets.ErrNoSet to an HTTP 404 error. It returns other errors unchanged.
func ticketSetError(err error) error {
	if errors.Is(err, tickets.ErrNoSet) {
		return &Error{Code: http.StatusNotFound, Message: err.Error(), Hint: "\"dc_admin tickets\" lists all sets."}
	}
	return err
}

// ticketSets describes the named set of ticket keys, or all sets in name order if name is empty.
func ticketSets(ctx context.Context, lister tickets.Lister, name string) (sets []TicketSet, err error) {
	names := []string{name}
	if name == "" {
		if names, err = tickets.Names(ctx, lister); err != nil {
			return nil, err
		}
		slices.Sort(names)
	}
	sets = []TicketSet{}
	for _, one := range names {
		set, _, err := tickets.Load(ctx, lister, one)
		if errors.Is(err, tickets.ErrNoSet) && name == "" {
			continue // the set was deleted after it was listed
		} else if err == wire.Disconnected {
			return nil, fmt.Errorf("cannot read the key set %s: %w", one, err)
		} else if err != nil {
			return nil, err
		}
		out := TicketSet{Name: one, Every: int64(set.Every.Seconds()), Life: int64(set.Life.Seconds())}
		r, _ := set.At(time.Now())
		for _, k := range set.Keys {
			state := "decrypts"
			switch k.ID {
			case r.Current.ID:
				state = "encrypts"
			case r.Next.ID:
				state = "next"
			}
			out.Keys = append(out.Keys, TicketKey{k.ID, state, k.From.UTC(), k.Until.UTC()})
		}
		if out.Agents, err = tickets.Reports(ctx, lister, one); err != nil {
			return nil, err
		}
		slices.SortFunc(out.Agents, func(a, b tickets.Report) int { return cmp.Compare(a.Host, b.Host) })
		sets = append(sets, out)
	}
	return sets, nil
}
