// Package syscallfault makes single file system calls of unchanged programs fail, and models what a power cut then
// loses. It works only on linux/amd64.
//
// A seccomp filter hands the calls of a child process to a [Disk] in the test's process; see seccomp_unotify(2). The
// Disk counts the calls on the files below one directory, and fails the call that its [Fault] names.
//
// The model of a power cut follows Linux:
//
//  1. The pages of a failed fsync stay readable, but count as clean. They never reach the disk unless they are written
//     again, so a second fsync proves nothing about them.
//  2. A page that was written after the fault is lost unless it has been fsynced.
//  3. If a directory could not be opened or fsynced, the files that were created, renamed or removed in it since its
//     last successful fsync get their old names back.
//  4. Everything else survives, including the sizes of files.
//
// Reads through a memory mapping make no system call, and never fail here. testutil.FaultyDisk can fail them.
package syscallfault
