package main

import (
	"slices"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/internal/core/symptom"
)

// reportSymptoms tells the servers what this proxy's clients suffer, because operators usually check only the nodes. It
// is called every second with the latest load statistics.
func (s *service) reportSymptoms(recent *loadstats.Recent) {
	var own symptom.Validity
	if source := s.opts.tls.Source(); source != nil {
		own = symptom.Validity{From: source.NotBefore(), Until: source.NotAfter()}
	}
	s.clients.Symptoms.SetCondition(symptom.Symptom{Cause: symptom.Certificate, Expires: own.Until}, own.IsExpiring())
	list := s.clients.Symptoms.List()
	if admin.KeepsFailing(recent) { // The proxy's own overview has a problem for this already.
		list = slices.Insert(list, 0, symptom.Symptom{Cause: symptom.FailingRequests})
	}
	symptom.SetReport(s.proxy, symptom.EncodeReport(list, own))
}
