package daemon

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"

	"github.com/distcache/distcache/cmd/internal/config"
)

// An account is the Unix user that a daemon switches to when it drops privileges.
type account struct {
	name   string // the value of -user
	uid    int
	gid    int
	groups []int
}

// lookupAccount resolves text of the form USER, UID, USER:GROUP or UID:GID. A UID that is not in the password database
// must be given with a group.
func lookupAccount(text string) (*account, error) {
	name, group, grouped := strings.Cut(text, ":")
	a := &account{name: text}
	u, err := findUser(name)
	switch {
	case err == nil:
		if a.uid, err = strconv.Atoi(u.Uid); err != nil {
			return nil, err
		}
	case grouped && isID(name):
		a.uid, _ = strconv.Atoi(name)
	case isID(name):
		return nil, fmt.Errorf("UID %s is not in the password database, so its group is unknown: use UID:GROUP", name)
	default:
		return nil, err
	}
	if grouped {
		if a.gid, err = FindGroup(group); err != nil {
			return nil, err
		}
		a.groups = []int{a.gid}
		return a, nil
	}
	if a.gid, err = strconv.Atoi(u.Gid); err != nil {
		return nil, err
	}
	ids, err := u.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("cannot look up the groups of %s: %w", name, err)
	}
	for _, id := range ids {
		gid, err := strconv.Atoi(id)
		if err != nil {
			return nil, err
		}
		a.groups = append(a.groups, gid)
	}
	return a, nil
}

func isID(s string) bool {
	_, err := strconv.ParseUint(s, 10, 31)
	return err == nil
}

// findUser looks up s first as a user name and then as a numeric UID, as chown does.
func findUser(s string) (*user.User, error) {
	u, err := user.Lookup(s)
	if err != nil && isID(s) {
		u, err = user.LookupId(s)
	}
	var name user.UnknownUserError
	var id user.UnknownUserIdError
	if errors.As(err, &name) || errors.As(err, &id) {
		return nil, fmt.Errorf("there is no user %q", s)
	}
	return u, err
}

// FindUser returns the UID for a user name or number. A number need not be in the password database.
func FindUser(s string) (int, error) {
	u, err := findUser(s)
	if err != nil {
		if isID(s) {
			return strconv.Atoi(s)
		}
		return 0, err
	}
	return strconv.Atoi(u.Uid)
}

// FindGroup returns the GID for a group name or number. A number need not be in the group database.
func FindGroup(s string) (int, error) {
	g, err := user.LookupGroup(s)
	if err == nil {
		return strconv.Atoi(g.Gid)
	}
	if isID(s) {
		return strconv.Atoi(s)
	}
	if _, ok := errors.AsType[user.UnknownGroupError](err); ok {
		return 0, fmt.Errorf("there is no group %q", s)
	}
	return 0, err
}

// resolveUser looks up the account named by -user and checks that this process is allowed to switch to it. It returns
// nil if -user is not set.
func (o *Options) resolveUser() (*account, error) {
	if o.user == "" {
		return nil, nil
	}
	a, err := lookupAccount(o.user)
	if err != nil {
		return nil, config.Usagef("-user %s: %w", o.user, err)
	}
	if os.Geteuid() != 0 && a.uid != os.Geteuid() {
		return nil, fmt.Errorf("-user %s: only root can become another user", o.user)
	}
	return a, nil
}

// User returns the UID of the account named by -user, or 0 if the flag is not set or invalid.
func (o *Options) User() int {
	if a, err := o.resolveUser(); err == nil && a != nil {
		return a.uid
	}
	return 0
}

// AsUser calls f with the access to files that the process has after it has switched to -user. f must not use other
// goroutines for that access.
func (o *Options) AsUser(f func() error) error {
	a, err := o.resolveUser()
	switch {
	case err != nil:
		return err
	case a == nil, os.Geteuid() != 0:
		return f()
	}
	return a.withFileAccess(f)
}

// become permanently switches all threads from root to the account's user and groups.
func (a *account) become() error {
	if os.Geteuid() != 0 {
		return nil // already running as that user
	}
	if err := syscall.Setgroups(a.groups); err != nil {
		return fmt.Errorf("-user %s: cannot set supplementary groups: %w", a.name, err)
	}
	if err := syscall.Setgid(a.gid); err != nil {
		return fmt.Errorf("-user %s: cannot set the GID: %w", a.name, err)
	}
	if err := syscall.Setuid(a.uid); err != nil {
		return fmt.Errorf("-user %s: cannot set the UID: %w", a.name, err)
	}
	if a.uid != 0 && syscall.Setuid(0) == nil {
		return fmt.Errorf("-user %s: failed to drop privileges: the process can still regain root", a.name)
	}
	return nil
}
