// Package script runs Lua scripts and functions as Redis 7.0 does, with redis.call and the other libraries that Redis
// adds to Lua.
//
// The package does not access a store. The caller executes a script's commands through [Call.Do]. A script may be run
// again if its commands could not be committed, so a run has no side effects other than those commands. Package lua
// enforces the limits on time and memory.
package script
