package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// reconnectPause is how long "watch" waits before it connects to the next node.
const reconnectPause = 200 * time.Millisecond

// missedKind is the kind of the output line that reports a gap in the events.
const missedKind = "missed"

// watchSubjects maps each argument of "watch" to the kinds of event that it selects.
var watchSubjects = map[string]wire.Kinds{"sessions": wire.SessionKinds, "records": wire.RecordKinds,
	"messages": wire.Published}

func watchCommand() *command {
	return &command{
		name:        "watch",
		operands:    "[sessions|records|messages] [-kinds K] [-prefix P]",
		subcommands: []string{"sessions", "records", "messages"},
		summary:     "print changes and published messages as they happen",
		about: `Prints one line for each change of a session or record, and for each published message, until you
press Ctrl-C or -limit events have been printed. It never shows values or the contents of messages,
and it shows only the first 6 bytes of a session ID. With -json, each line is a JSON object.
A message on a private channel is shown with the access rule that owns the channel.

  watch                                 everything
  watch records -db 1 -prefix cart:     changes of these keys
  watch -kinds expired,session-expired  what expires

The kinds are stored, deleted, moved, expired, evicted and emptied for records, published for
messages, and session-added, session-removed, session-expired, session-evicted and sessions-emptied.
With the argument "sessions", give -prefix in hex, or as literal text with -raw.

If the node fails, dc_admin keeps trying the addresses in -connect, and resumes where it stopped. If
no node has the events in between, it prints a line of the kind "missed". The node logs who made the
request.`,
		flags:             watchFlags,
		timeout:           readTimeout,
		timeoutPerRequest: true,
		run:               watch,
	}
}

type watchOptions struct {
	kinds     string
	maxEvents uint64 // 0 means no limit
}

func watchFlags(set *config.Set, o *options) {
	set.String(&o.kinds, "kinds", "KIND,…", "a comma-separated list of kinds of event",
		"print only these kinds of event")
	addOneDatabase(set, o, "", "print only the changes of records in this database")
	set.String(&o.prefix, "prefix", "P", "a prefix of an ID, key or channel",
		"print only events whose ID, key or channel has this prefix")
	set.Count(&o.maxEvents, admin.MaxList, "limit", "exit after this many events")
	set.NoDefault("limit")

	set.Scope(config.Subcommand("watch sessions"))
	set.Bool(&o.raw, "raw", "read the prefix as literal text instead of hex")
}

// watchRequest returns the request for the events that the command line selects.
func (c *call) watchRequest() (req admin.WatchRequest, err error) {
	kinds := wire.AllKinds
	if len(c.operands) > 0 {
		if kinds = watchSubjects[c.operands[0]]; kinds == 0 || len(c.operands) > 1 {
			return req, config.Usagef(`"watch" takes either no arguments, "sessions", "records" or "messages"`)
		}
	}
	var prefix []byte
	if kinds == wire.SessionKinds {
		prefix, err = c.parseID(c.prefix)
	} else {
		var text string
		text, err = unquoteKey(c.prefix)
		prefix = []byte(text)
	}
	if err != nil {
		return req, err
	}
	if c.set.Given("kinds") {
		chosen, err := wire.ParseKinds(c.kinds)
		if err != nil {
			return req, config.Usagef("-kinds: %w", err)
		}
		kinds &= chosen
	}
	if c.set.Given("db") {
		db, err := c.oneDatabase("watch")
		if err != nil {
			return req, err
		}
		kinds, req.DB = kinds&wire.RecordKinds, &db
	}
	if kinds == 0 {
		return req, config.Usagef("no event can match: the argument, -kinds and -db exclude each other")
	}
	req.Kinds, req.Prefix = kinds.String(), hex.EncodeToString(prefix)
	return req, nil
}

// A watcher prints the events of a cluster. It moves to another node when its node fails.
type watcher struct {
	*call
	req     admin.WatchRequest // req.After is the position up to which all events have been printed.
	printed uint64
	// notice is the text to print on standard error when the next batch arrives. It is empty while events flow.
	notice string
	// refusals counts the connection attempts since a node first reported missed events, including that attempt.
	refusals int
	finished bool  // finished is set when -limit is reached or the output fails.
	outErr   error // outErr is the error from writing the output.
}

func watch(ctx context.Context, c *call) error {
	req, err := c.watchRequest()
	if err != nil {
		return err
	}
	w := &watcher{call: c, req: req, notice: "watching"}
	err = w.follow(ctx, c.node)
	if w.req.After == "" && ctx.Err() == nil {
		return err // The watch never started, so the cause is probably in the command line.
	}
	defer c.activity.pause()() // From here on, this function reports stalls itself.
	for next := 0; !w.finished && ctx.Err() == nil; next++ {
		at := c.connect[next%len(c.connect)]
		if at.Network() == "fd" { // An inherited connection cannot be opened again.
			return err
		}
		if w.notice == "" {
			w.notice = "resumed"
			fmt.Fprintf(c.stderr, "%s: reconnecting: %s\n", program, sanitize(err.Error()))
		}
		// Another node may still have the events, so report a gap only after every address has had another attempt.
		if w.refusals > 0 || errors.Is(err, store.ErrMissed) {
			w.refusals++
		}
		if w.refusals > len(c.connect) {
			w.req.After = ""
		}
		select {
		case <-ctx.Done():
		case <-time.After(reconnectPause):
			node := admin.NewClient(at.Dial)
			err = w.follow(ctx, node)
			node.Close()
		}
	}
	if errors.Is(w.outErr, context.Canceled) {
		return nil // Ctrl-C is the normal end, even while the output is blocked.
	}
	return w.outErr
}

// follow prints the events that node sends, until the node fails or is silent for -timeout. It always returns an error.
func (w *watcher) follow(ctx context.Context, node *admin.Client) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(w.timeout, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()
	err := node.Watch(ctx, w.req, func(batch admin.EventBatch) error {
		silence.Stop() // The output may block, for example in a pager.
		defer silence.Reset(w.timeout)
		w.print(batch)
		if w.finished {
			return context.Canceled
		}
		return nil
	})
	return cmp.Or(context.Cause(ctx), err)
}

// print writes the events of batch, and records the position after them.
func (w *watcher) print(batch admin.EventBatch) {
	w.activity.steps.Add(1)
	if w.notice != "" {
		fmt.Fprintf(w.stderr, "%s: %s\n", program, w.notice)
	}
	var out bytes.Buffer
	now := time.Now()
	if w.req.After == "" && w.refusals > 0 {
		w.format(&out, now, admin.Event{Kind: missedKind})
	}
	w.req.After = batch.Next
	w.notice = ""
	w.refusals = 0
	for _, e := range batch.Events {
		w.format(&out, now, e)
		w.printed++
		if w.printed == w.maxEvents {
			w.finished = true
			break
		}
	}
	if _, w.outErr = out.WriteTo(w.out); w.outErr != nil {
		w.finished = true
	}
}

// format appends the output line for the event e, which arrived at the time now.
func (w *watcher) format(out *bytes.Buffer, now time.Time, e admin.Event) {
	if w.json {
		// Encoding cannot fail for these types, and neither can writing to a buffer.
		_ = json.NewEncoder(out).Encode(struct {
			Time time.Time `json:"time"`
			admin.Event
		}{now.UTC(), e})
		return
	}
	fmt.Fprintf(out, "%s  %-16s", now.Format("15:04:05.000"), sanitize(e.Kind))
	if e.Kind == missedKind {
		out.WriteString("  some events are missing here, because no node had them any more")
	}
	if e.DB != nil {
		fmt.Fprintf(out, "  db %d", *e.DB)
	}
	if e.Key != nil {
		fmt.Fprintf(out, "  %s", quoteHex(*e.Key))
	}
	if e.ID != "" {
		fmt.Fprintf(out, "  %s", sanitize(e.ID))
	}
	if e.IDBytes > hex.DecodedLen(len(e.ID)) {
		out.WriteString("..")
	}
	if e.Size != nil {
		fmt.Fprintf(out, "  %d B", *e.Size)
	}
	if e.Rule != "" {
		fmt.Fprintf(out, "  private to %s", sanitize(e.Rule))
	}
	out.WriteByte('\n')
}
