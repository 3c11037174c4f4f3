package sim

import (
	"context"
	"strings"

	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// simValuesPerResponse is the number of the bulk workload's values that fit into one response of smallResponses.
const simValuesPerResponse = 4

// smallResponses is a proxy that omits values of the bulk workload, as if each had a quarter of store.MaxRead bytes.
// Values of that size would fill the simulation's Raft logs and disks.
type smallResponses struct{ *proxy.Proxy }

func (s smallResponses) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := s.Proxy.Read(ctx, names, how)
	values := 0
	for i := range records {
		r := &records[i]
		if len(r.Value) == 0 || !strings.HasPrefix(names[i].Key, workload.Bulk+":") {
			continue
		}
		values++
		if values > simValuesPerResponse {
			r.Value, r.LeftOut = nil, true
		}
	}
	return records, err
}
