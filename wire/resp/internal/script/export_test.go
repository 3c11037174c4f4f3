package script

import "github.com/distcache/distcache/wire/resp/internal/lua"

// SetLimits sets what scripts may use, so that tests of the bounds are quick.
func (r *Runner) SetLimits(l lua.Limits) { r.limits = l }
