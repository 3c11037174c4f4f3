package frontend

import (
	"context"
	"net"
	"time"

	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// This file derives symptoms from the servers' counters. The servers themselves record the symptoms for which they can
// name a client.

// symptomInterval is how often the counters are read.
const symptomInterval = time.Second

// totals holds, for each symptom, the number of its events since the start.
type totals map[symptom.Symptom]uint64

// WatchSymptoms keeps s.Symptoms up to date until ctx is done. Call it after Open.
func (s *Servers) WatchSymptoms(ctx context.Context) {
	var before totals
	var loggedTTLs time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.After(symptomInterval):
		}
		now := s.readTotals()
		for event, total := range now {
			n := total - min(total, before[event])
			s.Symptoms.Add(event, n)
			if event.Command != "" { // The other events are no requests, or are counted as failed already.
				s.Symptoms.CountRefusals(event.Protocol, n)
			}
		}
		before = now
		s.forgetAllowedFlushes(ctx)
		s.findOldPasswords()
		if s.Symptoms.CheckTTLs() && time.Since(loggedTTLs) >= symptom.Window {
			loggedTTLs = time.Now()
			s.log.Warn(symptom.Symptom{Cause: symptom.ShortTTL}.String())
		}
	}
}

func (s *Servers) readTotals() totals {
	t := make(totals)
	own := s.Distcache.Stats()
	t.addListener(symptom.Distcache, &own.ConnStats)
	for _, status := range []wire.Status{wire.DataRange, wire.IDRange, wire.TimeoutRange} {
		t.add(symptom.OverLimit, symptom.Distcache, "add", own.Answered(wire.OpAdd, status))
	}
	if s.redis != nil {
		stats := s.redis.Stats()
		stats.Stalled -= min(stats.Stalled, stats.SlowSubscribers) // A slow subscriber is in both counters.
		t.addListener(symptom.Redis, &stats.ConnStats)
		t.add(symptom.SlowSubscriber, symptom.Redis, "", stats.SlowSubscribers)
		t.add(symptom.FeedGap, symptom.Redis, "", stats.FeedGaps)
	}
	if s.memcached != nil {
		stats := s.memcached.Stats()
		t.addListener(symptom.Memcached, &stats.ConnStats)
		stats.Each(t.addMemcached)
	}
	if s.sessiond != nil {
		stats := s.sessiond.Stats()
		t.add(symptom.Overloaded, symptom.Sessiond, "", stats.Overloaded+stats.Late)
		stats.Each(t.addSessiond)
	}
	if guard := access.GuardOf(s.store); guard != nil && guard.Refusals() > 0 {
		for _, client := range guard.LocalUsage() {
			t[symptom.Symptom{Cause: symptom.AccessRules, Detail: client.Name}] += client.Refusals
		}
	}
	return t
}

func (t totals) add(cause symptom.Cause, protocol, command string, n uint64) {
	t[symptom.Symptom{Cause: cause, Protocol: protocol, Command: command}] += n
}

func (t totals) addListener(protocol string, stats *server.ConnStats) {
	t.add(symptom.Overloaded, protocol, "", stats.Overloaded)
	t.add(symptom.Stalled, protocol, "", stats.Stalled)
}

func (t totals) addMemcached(command string, status wire.Status, n uint64) {
	switch {
	case command == "incr", command == "decr": // Their DataRange means that the value is not a number.
	case status == wire.DataRange:
		t.add(symptom.OverLimit, symptom.Memcached, command, n)
	}
}

func (t totals) addSessiond(command string, status wire.Status, n uint64) {
	if status == wire.DataRange || status == wire.TimeoutRange {
		t.add(symptom.OverLimit, symptom.Sessiond, command, n)
	}
}

// forgetAllowedFlushes ends the warnings about refused flushes of the databases that may be flushed by now.
func (s *Servers) forgetAllowedFlushes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, symptomInterval)
	defer cancel()
	for _, one := range s.Symptoms.List() {
		isOwnFlush := one.Cause == symptom.FlushForbidden && one.Proxy == ""
		if isOwnFlush && access.CheckFlush(ctx, optional.Of(s.store).Keyspace, one.DB) == nil {
			s.Symptoms.Forget(one)
		}
	}
}

// findOldPasswords sets one warning per name that still uses an also-accept password of the cluster.
func (s *Servers) findOldPasswords() {
	if s.redis == nil {
		return
	}
	guard := access.GuardOf(s.redis)
	if guard == nil {
		return
	}
	var list []symptom.Symptom
	for name, remote := range guard.OldPasswordUsers() {
		host := "a local process"
		if tcp, ok := remote.(*net.TCPAddr); ok {
			host = tcp.IP.String()
		}
		list = append(list, symptom.Symptom{Cause: symptom.OldPassword, Client: name + " at " + host})
	}
	s.Symptoms.SetConditions(symptom.OldPassword, list)
}

// collectSymptoms emits the metrics of s.Symptoms.
func (s *Servers) collectSymptoms(out metrics.Out) {
	byKind := make(map[string]int)
	for _, one := range s.Symptoms.List() {
		byKind[one.Kind()]++
	}
	for _, kind := range symptom.Kinds {
		out.Gauge("client_warnings", "Current warnings about the clients of this process and its proxies, by kind. "+
			"dc_admin check prints them.", float64(byKind[kind]), "kind", kind)
	}
	// The counters start at zero, because Prometheus computes no rate for the events that create a series.
	refusals := s.Symptoms.Refusals()
	for _, protocol := range s.protocols() {
		out.Counter("requests_refused_total", "Requests refused because of a limit, a setting or a missing feature.",
			float64(refusals[protocol]), "protocol", protocol)
	}
}

// protocols returns the names of the protocols that s serves.
func (s *Servers) protocols() []string {
	names := []string{symptom.Distcache}
	if s.opts.servesRedis() {
		names = append(names, symptom.Redis)
	}
	if len(s.opts.memcached) > 0 {
		names = append(names, symptom.Memcached)
	}
	if len(s.opts.sessiond) > 0 {
		names = append(names, symptom.Sessiond)
	}
	return names
}
