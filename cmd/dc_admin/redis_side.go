package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/textfile"
	"github.com/distcache/distcache/wire"
)

// This file parses the source and the target of the command "redis". No error quotes a URL or any part of it, because a
// password with a special character can end up in every part.

// These are the names of the two sides, with which their flags start.
const (
	redisSource = "source"
	redisTarget = "target"
)

const defaultRedisPort = "6379"

// A redisSide describes the source or the target.
type redisSide struct {
	name           string // redisSource or redisTarget
	at             wire.Address
	certs          string // the directory of -source-certs or -target-certs
	user, password string
	doubt          error // why the password file may have been misread
	database       *int  // the database in the URL, if any
}

// parseRedisSides returns the source and the target that the command line describes.
func (c *call) parseRedisSides() (source, target *redisSide, err error) {
	source = &redisSide{name: redisSource, certs: c.sourceCerts}
	target = &redisSide{name: redisTarget, certs: c.targetCerts}
	if err := cmp.Or(source.parse(c.operands[1]), target.parse(c.operands[2])); err != nil {
		return nil, nil, err
	}
	source.user = cmp.Or(c.sourceUser, source.user)
	for _, side := range []*redisSide{source, target} {
		if side.certs != "" && !side.at.Secure() {
			return nil, nil, config.Usagef("-%s-certs needs an address of the form TLS:HOST:PORT, or a rediss:// URL",
				side.name)
		}
	}
	if c.sourceUser != "" && c.sourcePasswordFile == "" && source.password == "" {
		return nil, nil, config.Usagef("-source-user needs -source-password-file")
	}
	if err := source.readPassword(c.sourcePasswordFile); err != nil {
		return nil, nil, err
	}
	return source, target, target.readPassword(c.targetPasswordFile)
}

// parse fills in s from text, which is an address or a URL.
func (s *redisSide) parse(text string) (err error) {
	hasLogin := strings.Contains(text, "@") && !strings.HasPrefix(strings.ToUpper(text), "UNIX:")
	if hasLogin || strings.Contains(text, "://") {
		return s.parseURL(text)
	}
	if s.at, err = parseDialAddress(text); err != nil {
		return config.Usagef("%w", err)
	}
	return nil
}

func parseDialAddress(text string) (wire.Address, error) {
	at, err := config.ParseAddress(text)
	if err != nil {
		return at, err
	}
	return at, at.CheckDial()
}

// parseURL fills in s from a URL of the form that Redis libraries take.
func (s *redisSide) parseURL(text string) error {
	invalid := func(problem string) error {
		return config.Hint(config.Usagef("the URL of the %s %s", s.name, problem), "Write rediss://USER:PASSWORD@"+
			"HOST:PORT/DB, or redis:// without TLS. Only HOST is required. Percent-encode any of %% / ? # in the "+
			"password, or use -%s-password-file.", s.name)
	}
	u, err := url.Parse(text)
	if err != nil {
		return invalid("is malformed")
	}
	prefix, isRedis := map[string]string{"redis": "IP:", "rediss": "TLS:"}[u.Scheme]
	switch {
	case !isRedis:
		return invalid("must start with redis:// or rediss://")
	case strings.ContainsAny(text, "?#"):
		return invalid("has options, which are not supported")
	}
	s.at, err = parseDialAddress(prefix + net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultRedisPort)))
	if err != nil {
		return invalid("has no valid host and port")
	}
	if number := strings.TrimPrefix(u.Path, "/"); number != "" {
		db, err := parseRedisDatabase(number)
		if err != nil {
			return invalid("has no valid database number")
		}
		s.database = &db
	}
	s.user = u.User.Username()
	s.password, _ = u.User.Password()
	return nil
}

// readPassword takes the password from the file at path, unless path is empty.
func (s *redisSide) readPassword(path string) error {
	flag := "-" + s.name + "-password-file"
	switch {
	case path == "" && s.user != "" && s.password == "":
		return config.Usagef("the URL of the %s has a user, but no password: write USER:PASSWORD@ or :PASSWORD@, "+
			"or give %s", s.name, flag)
	case path == "":
		return nil
	case s.password != "":
		return config.Usagef("the URL of the %s has a password, so leave out %s", s.name, flag)
	}
	file, err := textfile.ReadPasswords(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = config.ErrNoPasswordFile
	}
	if err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	s.password, s.doubt = file.Passwords[0].Text, file.Doubt
	return nil
}

// useDatabasesOfURLs treats the database in the source's URL like -db, and that in the target's URL like -target-db. If
// only the target has one, it assumes the same number for the source, and reports that.
func (c *call) useDatabasesOfURLs(source, target *redisSide) (isAssumed bool, err error) {
	if db := source.database; db != nil && c.databases == nil {
		c.databases = []int{*db}
	} else if db != nil && !slices.Contains(c.databases, *db) {
		return false, config.Usagef("-db lacks the database in the URL of the source")
	}
	switch db := target.database; {
	case db == nil:
	case c.targetDatabase != nil && *c.targetDatabase != *db:
		return false, config.Usagef("-target-db differs from the database in the URL of the target")
	case c.databases == nil:
		c.databases = []int{*db}
		return true, nil
	case len(c.databases) == 1:
		c.targetDatabase = db
	case !slices.Contains(c.databases, *db):
		return false, config.Usagef("-db lacks the database in the URL of the target")
	}
	return false, nil
}
