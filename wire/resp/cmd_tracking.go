package resp

import (
	"context"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/engine/hub"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file implements the CLIENT subcommands for client-side caching. See tracking.go for the mechanism.

// trackingOptions holds the options of CLIENT TRACKING ON, except for the prefixes.
type trackingOptions struct {
	broadcast, optIn, optOut, noLoop bool
	redirect                         int64 // the ID of the client that receives the invalidations, or 0
}

// clientTracking executes CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP].
func (cc *clientConn) clientTracking(args [][]byte) reply.Static {
	var o trackingOptions
	var prefixes []string
	target := cc
	for rest := args[3:]; len(rest) > 0; rest = rest[1:] {
		switch option := rest[0]; {
		case command.ArgIs(option, "REDIRECT") && len(rest) > 1:
			if o.redirect != 0 {
				return "-ERR A client can only redirect to a single other client\r\n"
			}
			id, isNumber := command.ParseInt(rest[1])
			if !isNumber {
				return reply.NotInteger
			}
			cc.s.clients.withLock(func() { target = cc.s.clients.byID[id] })
			if target == nil || !cc.maySee(target) {
				return "-ERR The client ID you want redirect to does not exist\r\n"
			}
			o.redirect, rest = id, rest[1:]
		case command.ArgIs(option, "PREFIX") && len(rest) > 1:
			prefixes, rest = append(prefixes, string(rest[1])), rest[1:]
		case command.ArgIs(option, "BCAST"):
			o.broadcast = true
		case command.ArgIs(option, "OPTIN"):
			o.optIn = true
		case command.ArgIs(option, "OPTOUT"):
			o.optOut = true
		case command.ArgIs(option, "NOLOOP"):
			o.noLoop = true
		default:
			return reply.SyntaxError
		}
	}
	switch {
	case command.ArgIs(args[2], "OFF"):
		cc.conn.Drain()
		cc.stopTracking()
		return reply.OK
	case !command.ArgIs(args[2], "ON"):
		return reply.SyntaxError
	}
	tr := cc.tracker.Load()
	if refused := o.check(tr, len(prefixes) > 0); refused != "" {
		return refused
	}
	if cc.in.needsAuth {
		return cc.deferTracking(args)
	}
	if tr == nil {
		tr = &tracker{cc: cc}
	}
	scopes, refused := tr.newScopes(o.broadcast, prefixes)
	if refused != "" {
		return refused
	}
	return cc.startTracking(tr, o, target, scopes)
}

// check returns an error reply if the options contradict each other or those of the connection's tracker, which may be
// nil. Otherwise it returns "".
func (o *trackingOptions) check(current *tracker, hasPrefixes bool) reply.Static {
	const needsOff = " before disabling tracking for this client, and then re-enabling it with a different mode."
	switch {
	case hasPrefixes && !o.broadcast:
		return reply.Error("PREFIX option requires BCAST mode to be enabled")
	case current != nil && current.broadcast != o.broadcast:
		return reply.Error("You can't switch BCAST mode on/off" + needsOff)
	case o.broadcast && (o.optIn || o.optOut):
		return reply.Error("OPTIN and OPTOUT are not compatible with BCAST")
	case o.optIn && o.optOut:
		return reply.Error("You can't specify both OPTIN mode and OPTOUT mode")
	case current != nil && o.hasOppositeMode(current.trackingOptions):
		return reply.Error("You can't switch OPTIN/OPTOUT mode" + needsOff)
	}
	return ""
}

// hasOppositeMode reports whether one of o and other has OPTIN, and the other has OPTOUT.
func (o *trackingOptions) hasOppositeMode(other trackingOptions) bool {
	return o.optIn && other.optOut || o.optOut && other.optIn
}

// newScopes returns the scopes that CLIENT TRACKING ON adds to tr, or an error reply.
func (tr *tracker) newScopes(broadcast bool, prefixes []string) (scopes []scope, refused reply.Static) {
	if len(prefixes) == 0 {
		if all := (scope{broadcast: broadcast}); !slices.Contains(tr.scopes, all) {
			scopes = append(scopes, all)
		}
		return scopes, ""
	}
	if len(tr.scopes)+len(prefixes) > maxPrefixes {
		return nil, "-LIMIT a connection has up to 1024 tracking prefixes here\r\n"
	}
	overlap := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	const rule = "'. Prefixes for a single client must not overlap."
	for i, prefix := range prefixes {
		if len(prefix) > wire.MaxWideKey {
			return nil, command.BadKey
		}
		for _, sc := range tr.scopes {
			if overlap(prefix, sc.prefix) {
				return nil, reply.Error("Prefix '" + prefix + "' overlaps with an existing prefix '" + sc.prefix + rule)
			}
		}
		for _, other := range prefixes[i+1:] {
			if overlap(prefix, other) {
				return nil, reply.Error("Prefix '" + prefix + "' overlaps with another provided prefix '" +
					other + rule)
			}
		}
		scopes = append(scopes, scope{true, prefix})
	}
	return scopes, ""
}

// scopesSize returns the bytes of memory charged for a tracker's scopes.
func scopesSize(scopes []scope) (size int) {
	const audienceCost = 512 + hub.SubscriptionCost
	for _, sc := range scopes {
		size += audienceCost + len(sc.prefix)
	}
	return size
}

// startTracking makes tr the connection's tracker, sets its options and target, and adds scopes to it.
func (cc *clientConn) startTracking(tr *tracker, o trackingOptions, target *clientConn, scopes []scope) reply.Static {
	// Use the quota of subscriptions, because tracked keys may have filled that of the table.
	memory := &cc.s.pubsub.memory
	if !memory.take(cc.conn.Budget(), scopesSize(scopes)) {
		return noSubscriptionMemory
	}
	since := cc.settle()
	ctx, cancel := context.WithTimeout(context.Background(), cc.s.core.Limits().RequestTimeout)
	defer cancel()
	err := cc.s.tracking.join(ctx, since, tr, scopes, func() {
		cc.conn.HoldPushes()
		tr.keepTargetOpen(-1)
		tr.trackingOptions = o
		tr.target = target
		tr.broken = false
		tr.keepTargetOpen(1)
		if cc.tracker.Swap(tr) == nil {
			cc.s.pubsub.trackers.add(cc, 1)
		}
	})
	if err != nil {
		memory.give(cc.conn.Budget(), scopesSize(scopes))
		return cc.feedRefusal(err)
	}
	return reply.OK
}

// keepTargetOpen calls [serve.Conn.KeepOpen] on the connection named by REDIRECT, if there is one, and
// updates its count redirectedTo and tr.redirects.
func (tr *tracker) keepTargetOpen(delta int) {
	if tr.redirect != 0 {
		tr.target.conn.KeepOpen(delta)
		tr.target.redirectedTo.Add(int32(delta))
		tr.redirects.Store(delta > 0)
	}
}

// stopTracking turns tracking off for the connection.
func (cc *clientConn) stopTracking() {
	if tr := cc.tracker.Swap(nil); tr != nil {
		cc.s.tracking.leave(tr)
		cc.s.pubsub.trackers.add(cc, -1)
		tr.keepTargetOpen(-1)
		cc.s.pubsub.memory.give(cc.conn.Budget(), scopesSize(tr.scopes))
		cc.caching = false
	}
}

// clientCaching executes CLIENT CACHING YES|NO, which applies to the next command or transaction.
func (cc *clientConn) clientCaching(args [][]byte) reply.Static {
	switch tr, yes := cc.tracker.Load(), command.ArgIs(args[2], "YES"); {
	case tr == nil:
		return reply.Error("CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or " +
			"OPTOUT mode enabled")
	case !yes && !command.ArgIs(args[2], "NO"):
		return reply.SyntaxError
	case yes && !tr.optIn:
		return reply.Error("CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case !yes && !tr.optOut:
		return reply.Error("CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case yes || !cc.inExec(): // NO inside a transaction is ignored, because it would also affect the earlier reads.
		cc.caching = true
	}
	return reply.OK
}

// redirectID returns the ID of the client that receives the connection's invalidations. It returns 0 without REDIRECT,
// and -1 if tracking is off.
func (cc *clientConn) redirectID() int64 {
	if tr := cc.tracker.Load(); tr != nil {
		return tr.redirect
	}
	return -1
}

// trackingInfo executes CLIENT TRACKINGINFO.
func (cc *clientConn) trackingInfo([][]byte) reply.Static {
	flags, prefixes := []string{"off"}, []string{}
	if tr := cc.tracker.Load(); tr != nil {
		cc.s.tracking.mu.Lock()
		broken := tr.broken
		cc.s.tracking.mu.Unlock()
		flags = chosen(choice{true, "on"}, choice{tr.broadcast, "bcast"},
			choice{tr.optIn, "optin"}, choice{tr.optIn && cc.caching, "caching-yes"},
			choice{tr.optOut, "optout"}, choice{tr.optOut && cc.caching, "caching-no"},
			choice{tr.noLoop, "noloop"}, choice{broken, "broken_redirect"})
		for _, sc := range tr.scopes {
			if sc.broadcast {
				prefixes = append(prefixes, sc.prefix)
			}
		}
		slices.Sort(prefixes)
	}
	set := arrayReply(flags)
	if cc.RESP3 {
		set = "~" + set[1:]
	}
	out := append(reply.AppendBulk(cc.AppendMap(nil, 3), "flags"), set...)
	out = reply.AppendHeader(reply.AppendBulk(out, "redirect"), ':', cc.redirectID())
	return reply.Static(reply.AppendBulk(out, "prefixes")) + arrayReply(prefixes)
}

// A choice is a flag's name, together with whether the flag is set.
type choice struct {
	set  bool
	name string
}

// chosen returns the names of the flags that are set.
func chosen(all ...choice) (names []string) {
	for _, c := range all {
		if c.set {
			names = append(names, c.name)
		}
	}
	return names
}

// confirmCache makes the next reply prove that the client's cache is current: the invalidations for all writes that
// have been acknowledged precede the reply. If the feed does not respond, the whole cache is invalidated.
func (cc *clientConn) confirmCache(tr *tracker) {
	if t := cc.s.tracking; cc.awaitFeed(cc.s.core.Limits().RequestTimeout/2) != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.forgetAll(tr)
		tr.send(nil)
	}
}
