// Package daemon provides the process management that the long-running tools share: running in the background
// (-daemon), PID files (-pidfile), dropping privileges (-user), Unix socket permissions, signal handling, systemd
// notification, and logging to standard error, a file or syslog.
//
// A tool's main function is
//
//	func main() { os.Exit(daemon.Main(program, run)) }
//
// Its run function adds the shared flags with [Flags] and does its work inside [Options.Run]:
//
//	return opts.daemon.Run(ctx, program, stderr, func(ctx context.Context, p *daemon.Process) error {
//		l, err := p.Listen(ctx, address) // first, everything that may need root
//		...
//		if err := p.DropPrivileges(); err != nil { ... }
//		...                              // create the files that the user must own
//		p.Ready(alive)                   // notify systemd and the parent process
//		<-ctx.Done()                     // wait for a stop signal
//		p.Stopping()
//		...
//	})
//
// # Detaching
//
// A Go program cannot fork, so -daemon re-executes the program in a new session, with the same arguments, working
// directory and file descriptors. The parent waits on a pipe. When the child calls [Process.Ready], it writes to the
// pipe and the parent exits with status 0. If the child exits earlier, it has printed the reason to standard error, and
// the parent exits with the same status. The working directory does not change, so relative paths stay valid.
package daemon
