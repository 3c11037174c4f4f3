// Package caller tells a store which proxy a request came from. All proxies send their requests to the leader. When
// several of them update the same record, the leader lets them take turns (see store.ToChange), and so must tell them
// apart.
package caller

import (
	"context"
	"strconv"
	"sync/atomic"
)

var last atomic.Uint64

// A Name identifies a proxy's connection within this process. It differs from every Raft server ID.
type Name struct{ text string }

// New returns a unique Name.
func New() *Name { return &Name{"#" + strconv.FormatUint(last.Add(1), 10)} }

type key struct{}

// With attaches name to ctx. It returns ctx if name is nil.
func With(ctx context.Context, name *Name) context.Context {
	if name == nil {
		return ctx
	}
	return context.WithValue(ctx, key{}, name)
}

// Of returns the name that [With] has attached to ctx, or "" if there is none.
func Of(ctx context.Context) string {
	if name, ok := ctx.Value(key{}).(*Name); ok {
		return name.text
	}
	return ""
}
