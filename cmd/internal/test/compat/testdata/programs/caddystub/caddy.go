// Package caddy stands in for the part of Caddy's API that contrib/caddy uses, because Caddy takes minutes to compile.
// "make caddy" tests with Caddy itself.
package caddy

import "log/slog"

type (
	Module      interface{ CaddyModule() ModuleInfo }
	Provisioner interface{ Provision(Context) error }
	Validator   interface{ Validate() error }
	Destructor  interface{ Destruct() error }
)

type ModuleInfo struct {
	ID  string
	New func() Module
}

func RegisterModule(Module) {}

type Context struct{}

func (Context) Slogger() *slog.Logger { return slog.Default() }

// A UsagePool holds one value for one user.
type UsagePool struct{ value Destructor }

func NewUsagePool() *UsagePool { return new(UsagePool) }

func (p *UsagePool) LoadOrNew(_ any, construct func() (Destructor, error)) (value any, loaded bool, err error) {
	p.value, err = construct()
	return p.value, false, err
}

func (p *UsagePool) Delete(any) (deleted bool, err error) { return true, p.value.Destruct() }
