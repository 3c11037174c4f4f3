package script

import "github.com/distcache/distcache/wire/resp/internal/lua"

// SetLimits overrides the resource limits for scripts, so that tests reach the limits quickly.
func (r *Runner) SetLimits(l lua.Limits) { r.limits = l }
