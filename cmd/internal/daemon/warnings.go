package daemon

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// warnAboutSocketFlags logs a warning if -sockowner, -sockgroup or -sockperms probably do not have the intended effect.
// Call it after the sockets are open.
func (p *Process) warnAboutSocketFlags() {
	flags := p.options.socketFlags()
	switch {
	case len(flags) == 0:
	case p.clientSocket == "":
		p.Log.Warn("this process creates no Unix socket for clients, so setting the socket owner or permissions has "+
			"no effect", "flags", strings.Join(flags, ", "))
	default:
		info, err := os.Lstat(p.clientSocket)
		if err != nil {
			return // the socket was removed
		}
		for _, who := range p.options.lockedOut(info.Mode()) {
			p.Log.Warn(who+" cannot connect without write permission on the socket; use -sockperms 660, for example",
				"socket", p.clientSocket, "permissions", fmt.Sprintf("%o", info.Mode().Perm()))
		}
	}
}

// socketFlags returns the names of the socket permission flags that are set.
func (o *Options) socketFlags() (flags []string) {
	for _, name := range []string{"sockowner", "sockgroup", "sockperms"} {
		if o.set.Given(name) {
			flags = append(flags, "-"+name)
		}
	}
	return flags
}

// lockedOut finds socket settings that are probably mistakes. Connecting to a Unix socket requires write permission.
// The result lists "the socket's owner" and "the socket's group" if the mode denies them that permission, although the
// flags suggest that they should have access.
func (o *Options) lockedOut(mode fs.FileMode) (list []string) {
	for _, who := range []struct {
		name string
		bits fs.FileMode
		flag string
	}{
		{"the socket's owner", mode >> 6 & 7, o.sockOwner},
		{"the socket's group", mode >> 3 & 7, o.sockGroup},
	} {
		mayWrite := who.bits&2 != 0
		isMeantToConnect := who.flag != "" || o.sockPerms != nil && who.bits != 0
		if isMeantToConnect && !mayWrite {
			list = append(list, who.name)
		}
	}
	return list
}
