package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/raftstore"
)

// This file defines and reads the file of "access apply". The manual page dc_admin(1) describes it.

// accessFileVersion is the version of the file's format.
const accessFileVersion = 1

// databaseUses holds the keys of an application's databases, in the ascending order of their numbers.
var databaseUses = [access.ApplicationDatabases]string{"logins", "cache", "queue"}

// ruleFields returns the fields of r, which have the names of the flags of "access allow".
func ruleFields(r *access.Rule) []field {
	grant := func(prefix string, g *access.Grant) []field {
		return []field{{prefix + "db", &g.Databases}, {prefix + "sessions", &g.Sessions},
			{prefix + "channels", (*channelList)(&g.Channels)}, {prefix + "tickets", &g.Tickets}}
	}
	return slices.Concat(grant("", &r.Write), grant("read-", &r.Read),
		[]field{{"all", &r.All}, {"private-channels", &r.PrivateChannels}, {"serves", &r.Serves}})
}

// limitFields returns the fields of l, which have the names of the flags of "limit".
func limitFields(l *raftstore.Limit) []field {
	return []field{{"max-keys", &l.MaxKeys}, {"max-bytes", (*byteLimit)(&l.MaxBytes)}, {"keep", &l.Keep},
		{"allow-flush", &l.AllowFlush}, {"proxy-cache", &l.ProxyCache}}
}

// An accessFile is a file that is being read into a request.
type accessFile struct {
	admin.ApplyRequest
	dir       string         // the directory to which the paths of password files are relative
	nameLines map[string]int // the line of each name's entry
	dbLines   map[int]int    // the line that has each database's limit
}

// readAccessFile returns the request for the file at path, with the passwords in the files that it names. The path "-"
// stands for the standard input.
func readAccessFile(path string) (*admin.ApplyRequest, error) {
	f := &accessFile{Rules: map[string]access.Rule{}, Passwords: map[string][]string{},
		Limits: map[int]raftstore.Limit{}, dir: filepath.Dir(path), nameLines: map[string]int{}, dbLines: map[int]int{}}
	if path == "-" {
		path = "/dev/stdin"
	}
	return &f.ApplyRequest, readYAML(path, f.read)
}

func (f *accessFile) read(root *yaml.Node) error {
	var version int64
	err := readFields(root, []field{{"version", &version}, {"default", f.readDefault},
		{"applications", entries(f.readApplication)}, {"rules", entries(f.readRule)},
		{"passwords", entries(f.readPasswordName)}, {"limits", entries(f.readLimit)}})
	switch {
	case version > accessFileVersion: // This explains any unknown key.
		return fmt.Errorf("the file has version %d, but this dc_admin reads only %d", version, accessFileVersion)
	case err != nil:
		return err
	case version == 0 || f.Default == "":
		return errors.New(`the file needs the lines "version: 1" and "default: none" (or "default: all")`)
	}
	return f.Check()
}

func (f *accessFile) readDefault(n *yaml.Node) error {
	f.Default = n.Value
	return admin.CheckDefault(n.Value)
}

func (f *accessFile) readApplication(name, n *yaml.Node) error {
	if err := f.addName(name, access.CheckPasswordName); err != nil {
		return err
	}
	f.Passwords[name.Value] = nil
	databases := make([]int, len(databaseUses))
	fields := []field{f.passwordField(name.Value)}
	for i, use := range databaseUses {
		fields = append(fields, field{use, func(n *yaml.Node) error { return f.readDatabase(n, &databases[i]) }})
	}
	if err := readFields(n, fields); err != nil {
		return err
	}
	if i := slices.Index(databases, 0); i >= 0 {
		return errorAt(name, "%s lacks its %s, such as \"%[2]s: {db: 1}\"", name.Value, databaseUses[i])
	}
	if !slices.IsSorted(databases) {
		return errorAt(name, "the numbers of %s must ascend from logins to cache to queue, because the cluster "+
			"records only their order", name.Value)
	}
	f.Rules[name.Value] = access.ApplicationRule(databases)
	return nil
}

// readDatabase reads one of an application's databases, and stores its number in db.
func (f *accessFile) readDatabase(n *yaml.Node, db *int) error {
	var list []int
	var limit raftstore.Limit
	if err := readFields(n, append(limitFields(&limit), field{"db", &list})); err != nil {
		return err
	}
	if len(list) != 1 || list[0] == 0 {
		return errorAt(n, "\"db\" needs one number from 1 to 63; a URL without a number selects database 0")
	}
	*db = list[0]
	return f.addLimit(n, *db, limit)
}

func (f *accessFile) readRule(name, n *yaml.Node) error {
	if err := f.addName(name, access.CheckPattern); err != nil {
		return err
	}
	var rule access.Rule
	if err := readFields(n, append(ruleFields(&rule), f.passwordField(name.Value))); err != nil {
		return err
	}
	f.Rules[name.Value] = rule.Sorted()
	return atNode(name, rule.Check())
}

// readPasswordName reads the entry of a name that has passwords, but no rule of its own.
func (f *accessFile) readPasswordName(name, n *yaml.Node) error {
	if err := f.addName(name, access.CheckPasswordName); err != nil {
		return err
	}
	f.Passwords[name.Value] = nil
	return readFields(n, []field{f.passwordField(name.Value)})
}

func (f *accessFile) readLimit(key, n *yaml.Node) error {
	var list []int
	var limit raftstore.Limit
	if err := cmp.Or(field{"limits", &list}.read(key), readFields(n, limitFields(&limit))); err != nil {
		return err
	}
	for _, db := range list {
		if err := f.addLimit(key, db, limit); err != nil {
			return err
		}
	}
	return nil
}

// addName returns an error if name fails check, or already has an entry.
func (f *accessFile) addName(name *yaml.Node, check func(string) error) error {
	if line, exists := f.nameLines[name.Value]; exists {
		return errorAt(name, "%s already has an entry in line %d", name.Value, line)
	}
	f.nameLines[name.Value] = name.Line
	return atNode(name, check(name.Value))
}

// addLimit records the limit of db, which the node at states. So it also finds applications that share a database.
func (f *accessFile) addLimit(at *yaml.Node, db int, limit raftstore.Limit) error {
	if line, exists := f.dbLines[db]; exists {
		return errorAt(at, "database %d is already used in line %d", db, line)
	}
	f.dbLines[db], f.Limits[db] = at.Line, limit
	return nil
}

// passwordField returns the field that reads the passwords of name from a file.
func (f *accessFile) passwordField(name string) field {
	const key = "password-file"
	return field{key, func(n *yaml.Node) error {
		var typed string
		if err := cmp.Or(field{key, &typed}.read(n), access.CheckPasswordName(name)); err != nil {
			return err
		}
		path := typed
		if !filepath.IsAbs(path) {
			path = filepath.Join(f.dir, path)
		}
		if isMissingFile(path) && checkIsNoPassword(typed) != nil {
			return config.ErrNoPasswordFile
		}
		passwords, err := readNewPasswords(path)
		f.Passwords[name] = passwords
		return err
	}}
}
