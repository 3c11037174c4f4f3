package daemon

import (
	"errors"
	"io/fs"
	"strconv"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/bytesize"
)

// Options holds the values of the flags that all daemons share.
type Options struct {
	check    bool
	detach   bool
	pidFile  string
	killable bool
	user     string

	sockOwner string
	sockGroup string
	// sockPerms is the value of -sockperms. If it is nil, the umask determines the socket's permissions.
	sockPerms *fs.FileMode

	logging *config.Logging
	logFile string
	memory  int64 // -memory-limit in bytes, or 0 if not set

	set *config.Set // all of the tool's flags
}

// Files returns the paths of the PID file, the log file and the configuration file, omitting any that are not set.
func (o *Options) Files() (paths []string) {
	for _, path := range []string{o.pidFile, o.logFile, o.set.ConfigFile()} {
		if path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// Flags adds the shared daemon flags to set and returns the Options that will hold their values.
func Flags(set *config.Set) *Options {
	o := &Options{set: set}
	set.Group("Daemon")
	set.Action(&o.check, "check",
		"validate the configuration and exit with status 0 if it is valid, or 2 if not; run this as the service's user")
	set.Bool(&o.detach, "daemon",
		"run in the background, detached from the terminal; the command returns once the service has started or "+
			"failed to start")
	set.String(&o.pidFile, "pidfile", "PATH", "the path of a file",
		"write the process ID to this file, and remove the file on a clean shutdown; fails if another running "+
			"process holds the file")
	set.String(&o.user, "user", "USER", "a user name or UID, or USER:GROUP",
		"switch to this user after opening the sockets; USER:GROUP replaces the user's groups with GROUP; requires "+
			"root")
	set.Bool(&o.killable, "killable", "shut down cleanly on SIGUSR1 and SIGUSR2, as on SIGTERM and SIGINT; by "+
		"default they are ignored")
	set.String(&o.logFile, "log-file", "PATH", "the path of a file",
		"append log messages to this file, and reopen it on SIGHUP; by default they go to standard error, or to "+
			"syslog with -daemon")
	o.logging = set.Logging()
	set.Func("memory-limit", "SIZE", bytesize.Syntax, "",
		"soft memory limit, enforced by collecting garbage more often and by limiting buffers; by default 90% of "+
			"the cgroup's memory limit, if there is one",
		setMemory(&o.memory))

	set.Group("Unix sockets that clients connect to")
	set.String(&o.sockOwner, "sockowner", "USER", "a user name or UID", "owner of the sockets")
	set.String(&o.sockGroup, "sockgroup", "GROUP", "a group name or GID", "group of the sockets")
	set.Func("sockperms", "OCTAL", "permissions in octal such as 660", "",
		"permissions of the sockets; clients need write permission to connect; by default the umask decides",
		func(text string) error {
			n, err := strconv.ParseUint(text, 8, 16)
			if err != nil || n > 0o777 {
				return errNotPerms
			}
			mode := fs.FileMode(n)
			o.sockPerms = &mode
			return nil
		})
	return o
}

var errNotPerms = errors.New("not an octal number from 0 to 777")
