// Package seccomp hands system calls to a test, which decides their results; see seccomp_unotify(2). It needs Linux
// 5.19, but no privileges.
package seccomp
