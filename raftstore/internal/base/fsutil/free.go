package fsutil

// UnmeasuredSpace is the number of bytes that [Space] reports on systems where it cannot measure a disk. It is more
// than a node can use, but callers can add to it and multiply it without an overflow.
const UnmeasuredSpace = 1 << 50
