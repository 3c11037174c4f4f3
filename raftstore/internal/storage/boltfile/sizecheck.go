package boltfile

import (
	"fmt"
	"io"
)

// NewSizeCheckReader returns a reader for a bbolt file that is streamed from r and is claimed to have size bytes. The
// reader fails with ErrDamaged as soon as the first meta page contradicts that claim, so that the rest is not read.
func NewSizeCheckReader(r io.Reader, size int64) io.Reader { return &sizeCheckReader{r: r, size: size} }

type sizeCheckReader struct {
	r    io.Reader
	size int64
	head []byte // head buffers the first bytes of the stream until the meta record is complete.
	done bool
	err  error
}

func (a *sizeCheckReader) Read(p []byte) (int, error) {
	if a.err != nil {
		return 0, a.err
	}
	n, err := a.r.Read(p)
	if a.done {
		return n, err
	}
	a.head = append(a.head, p[:min(n, pageHeader+metaSize-len(a.head))]...)
	if len(a.head) < pageHeader+metaSize && err == nil {
		return n, nil
	}
	m, ok := parseMeta(a.head)
	if !ok || int64(m.pages)*int64(m.pageSize) != a.size {
		a.err = fmt.Errorf("%w: the meta page does not match the declared size of %d bytes", ErrDamaged, a.size)
		return 0, a.err
	}
	a.done = true
	return n, err
}
