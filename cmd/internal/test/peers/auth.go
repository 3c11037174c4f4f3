package main

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
)

// This file sets up the variant of the flag -auth, whose workers use -redis-auth in place of -redis.

const (
	workerName     = "worker"
	workerPassword = "only-for-this-benchmark"
)

// withListenFlag returns command, with -redis-auth in place of -redis if p has a password.
func (p protocol) withListenFlag(command []string) []string {
	for i, word := range command {
		if word == redisProtocol.flag && p.password != "" {
			command[i] = "-redis-auth"
		}
	}
	return command
}

// passwordRequests restrict the workers to benchmarkDB, and let the proxies check their password.
var passwordRequests = []admin.AccessRequest{
	{Do: "allow", Name: clientName, Rule: access.Rule{All: true}},
	{Do: "allow", Name: workerName, Rule: access.Rule{Write: access.Grant{Databases: []int{benchmarkDB}}}},
	{Do: "password", Name: workerName, Passwords: []string{workerPassword}},
}

// dial connects to a server. For the Redis protocol, it sends AUTH if p has a password, and selects benchmarkDB.
func (p protocol) dial(address string) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", address, requestTimeout)
	if err != nil || p.flag != redisProtocol.flag {
		return conn, err
	}
	_ = conn.SetDeadline(time.Now().Add(requestTimeout))
	defer conn.SetDeadline(time.Time{})
	commands := []string{fmt.Sprint("SELECT ", benchmarkDB)}
	if p.password != "" {
		commands = slices.Insert(commands, 0, "AUTH "+p.password)
	}
	for _, command := range commands {
		if _, err = fmt.Fprintf(conn, "%s\r\n", command); err == nil {
			err = expect(bufio.NewReader(conn), "+OK")
		}
		if err != nil {
			conn.Close()
			return nil, fmt.Errorf("%s: %w", strings.Fields(command)[0], err)
		}
	}
	return conn, nil
}
