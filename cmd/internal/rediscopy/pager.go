package rediscopy

import (
	"fmt"
	"strconv"
)

// batchSize is the number of keys or elements that are read, and then written, at a time. distcache commits that many
// commands of a pipeline together.
const batchSize = 256

// A pager reads a database or a collection in pages that the server's size limits allow.
type pager struct {
	conn  *Conn
	count int // the number of elements to ask for
}

func newPager(c *Conn) *pager { return &pager{conn: c, count: batchSize} }

// read executes the command that request returns. It halves the count for as long as the reply would be too large.
func (p *pager) read(request func(count int) command) (reply, error) {
	for {
		page, err := p.conn.do(request(p.count)...)
		if !isRefusal(err, "LIMIT") || p.count == 1 {
			return page, err
		}
		p.count /= 2
	}
}

// scan runs SCAN, or a command like it, until the cursor is 0. It passes the elements of each reply to visit.
func (c *Conn) scan(start command, visit func([]reply) error) error {
	pages := newPager(c)
	for cursor := "0"; ; {
		page, err := pages.read(func(count int) command {
			return append(start, cursor, "COUNT", strconv.Itoa(count))
		})
		if err != nil {
			return err
		}
		if len(page.items) != 2 {
			return fmt.Errorf("%s: %w", c.name, errProtocol)
		}
		if err := visit(page.items[1].items); err != nil {
			return err
		}
		cursor = page.items[0].text
		if cursor == "0" {
			return nil
		}
	}
}
