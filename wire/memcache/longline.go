package memcache

import "bytes"

// This file refuses text command lines that are too long. A get has no data block and always gets a response, so its
// line is skipped and the connection stays usable. Any other line closes the connection after the error, because a data
// block of unknown size may follow it, and its client may have asked for no response.

// maxSkippedLine is the length in bytes at which the server stops waiting for the end of a get line that it skips.
const maxSkippedLine = 32 << 20

// These are the responses to lines that exceed maxGetLine and maxLine.
const (
	longGetLine = staticReply("CLIENT_ERROR line too long: a get may have up to 1 MiB; ask for fewer keys\r\n")
	longLine    = staticReply("CLIENT_ERROR line too long: a command line may have up to 2048 bytes\r\n")
)

// skipLongGet discards the part of an overlong get line with which b starts, and returns the number of bytes consumed.
// It sends the error only at the end of the line, because a client may read nothing until it has sent the whole line.
func (h *handler) skipLongGet(b []byte) (int, error) {
	if h.longGet == 0 {
		h.server.refusalLog.WarnOf("long get", "memcached get refused: its line exceeds 1 MiB")
	}
	if end := bytes.IndexByte(b, '\n'); end >= 0 {
		h.longGet = 0
		h.conn.Answer(longGetLine)
		return end + 1, nil
	}
	h.longGet += len(b)
	if h.longGet > maxSkippedLine {
		h.conn.Answer(longGetLine)
		return 0, errLine
	}
	return len(b), nil
}
