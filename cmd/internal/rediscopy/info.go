package rediscopy

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
)

// An info holds the fields of a reply to INFO, by name. It is empty if the server has refused the command.
type info map[string]string

// info asks the server for its current state: for the given section, or else for the default sections.
func (c *Conn) info(section ...string) (info, error) {
	r, err := c.doOptional(append([]string{"INFO"}, section...)...)
	if err != nil {
		return nil, err
	}
	fields := make(info)
	for line := range strings.Lines(r.text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, nil
}

// doOptional executes a command that the server may have disabled, or may deny to this user. The reply is then empty.
func (c *Conn) doOptional(words ...string) (reply, error) {
	r, err := c.do(words...)
	if errors.As(err, new(refusal)) && !isRefusal(err, "NOAUTH") && !isRefusal(err, "BUSY") {
		return reply{}, nil
	}
	return r, err
}

// number returns the value of a numeric field, or 0 if there is no such field.
func (i info) number(name string) int64 {
	n, _ := strconv.ParseInt(i[name], 10, 64)
	return n
}

// isRedis reports whether the server is Redis or Valkey. distcache reports no allocator.
func (i info) isRedis() bool { return i["mem_allocator"] != "" }

// isDistcache reports whether the server is distcache 0.7.0 or later. Unlike the other servers that report their time,
// it names neither an allocator nor an event loop.
func (i info) isDistcache() bool {
	return i["server_time_usec"] != "" && !i.isRedis() && i["multiplexing_api"] == ""
}

// isReplica reports whether the server replicates a master asynchronously. A distcache node may pose as a replica, but
// its reads are always current.
func (i info) isReplica() bool { return i.isRedis() && i["role"] == "slave" }

// mode returns "standalone", "cluster" or "sentinel", or "" if the mode is unknown.
func (i info) mode() string { return cmp.Or(i["redis_mode"], i["server_mode"]) }

// hasKeysWithTTL reports whether any key of any database has a TTL.
func (i info) hasKeysWithTTL() bool {
	for name, counts := range i {
		if strings.HasPrefix(name, "db") && !strings.Contains(counts, ",expires=0,") {
			return true
		}
	}
	return false
}
