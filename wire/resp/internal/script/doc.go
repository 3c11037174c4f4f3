// Package script carries out scripts as Redis 7.0 does: in Lua, with redis.call and the libraries that Redis adds.
//
// It knows nothing of a store: whoever runs a script carries out its commands ([Call.Do]). A script may be run again
// when its commands could not be committed, so it leaves nothing behind but what they do. What it may use is bounded
// (package lua).
package script
