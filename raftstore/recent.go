package raftstore

import (
	"bytes"
	"encoding/json"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
)

// Recent holds the load statistics that dc_server measures for "dc_admin top". They are available only as JSON, whose
// fields the reference of the admin API lists under "Load".
type Recent struct{ stats loadstats.Recent }

// This module's programs get at the statistics with admin.Stats.
func init() { extension.Register(func(r *Recent) any { return &r.stats }) }

// MarshalJSON implements [json.Marshaler].
func (r *Recent) MarshalJSON() ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // The caller's encoder decides whether to escape.
	err := encoder.Encode(&r.stats)
	return text.Bytes(), err
}

// UnmarshalJSON implements [json.Unmarshaler].
func (r *Recent) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &r.stats) }

var _ loadstats.Receiver = storeExtension{}

// SetRecent implements [loadstats.Receiver]. The node reports stats in its Status and to other members.
func (s storeExtension) SetRecent(stats *loadstats.Recent) { s.recent.Store(&Recent{*stats}) }
