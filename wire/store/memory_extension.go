package store

import (
	"context"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/wire"
)

// A memoryExtension has the methods of a Memory that only this module's servers and programs call. They are not public,
// and a wrapper that embeds the Memory does not inherit them; see package extension.
type memoryExtension struct{ *Memory }

func init() { extension.Register(func(m *Memory) any { return memoryExtension{m} }) }

var (
	_ NonBlocking             = memoryExtension{}
	_ inspect.Inspector       = memoryExtension{}
	_ inspect.ExpiringCounter = memoryExtension{}
)

// CountDatabases implements optional.DatabaseCounter.
func (memoryExtension) CountDatabases(context.Context) (int, error) { return wire.Databases, nil }

// TakesRequestDB marks the store for optional.Interfaces.TakesRequestDB.
func (memoryExtension) TakesRequestDB() {}
