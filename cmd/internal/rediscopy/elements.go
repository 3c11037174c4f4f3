package rediscopy

import (
	"slices"
	"strconv"
)

// An element is a command that adds one part of a value to a key, such as one field of a hash.
type element struct {
	name  command  // the words before the key
	args  []string // the words after the key
	index int      // the position in a list, and otherwise 0
	// options follow args. They are not compared, because they depend on the time or on the server's version.
	options []string
}

// command returns the command that adds the element to key.
func (e element) command(key string) command {
	return slices.Concat(e.name, command{key}, e.args, e.options)
}

// A valueReader reads one value in pages, and passes the elements of each page to visit.
type valueReader struct {
	conn  *Conn
	key   string
	visit func([]element) error
}

// elements passes to visit, page by page, the elements that rebuild the value of key. An element of a hash, set or
// sorted set may be passed more than once.
func (c *Conn) elements(key string, visit func([]element) error) error {
	kind, err := c.do("TYPE", key)
	if err != nil {
		return err
	}
	r := valueReader{conn: c, key: key, visit: visit}
	switch kind.text {
	case "none":
		return nil
	case "string":
		return r.readString()
	case "list":
		return r.readList()
	case "set":
		return r.scan("SSCAN", 1, setMember)
	case "hash":
		return r.scan("HSCAN", 2, hashField)
	case "zset":
		return r.scan("ZSCAN", 2, sortedSetMember)
	case "stream":
		return r.readStream()
	}
	return refusal("the type " + kind.text + " is not supported")
}

func (r valueReader) readString() error {
	value, err := r.conn.do("GET", r.key)
	if err != nil {
		return err
	}
	return r.visit([]element{{name: command{"SET"}, args: []string{value.text}}})
}

func (r valueReader) readList() error {
	pages := newPager(r.conn)
	for next := 0; ; {
		page, err := pages.read(func(count int) command {
			return command{"LRANGE", r.key, strconv.Itoa(next), strconv.Itoa(next + count - 1)}
		})
		if err != nil || len(page.items) == 0 {
			return err
		}
		var elements []element
		for _, item := range page.items {
			elements = append(elements, element{name: command{"RPUSH"}, args: []string{item.text}, index: next})
			next++
		}
		if err := r.visit(elements); err != nil {
			return err
		}
	}
}

// scan reads a collection with the named command, whose replies have width items per element.
func (r valueReader) scan(name string, width int, convert func(reply) element) error {
	return r.conn.scan(command{name, r.key}, func(page []reply) error {
		var elements []element
		for items := range slices.Chunk(page, width) {
			elements = append(elements, convert(reply{items: items}))
		}
		return r.visit(elements)
	})
}

func setMember(r reply) element {
	return element{name: command{"SADD"}, args: []string{r.item(0).text}}
}

func hashField(r reply) element {
	return element{name: command{"HSET"}, args: []string{r.item(0).text, r.item(1).text}}
}

func sortedSetMember(r reply) element {
	return element{name: command{"ZADD"}, args: []string{normalScore(r.item(1).text), r.item(0).text}}
}

// normalScore returns one spelling for each score. Redis 7.0 prints 0.1 as 0.10000000000000001, unlike later versions,
// and distcache prints -0 as 0.
func normalScore(text string) string {
	score, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil:
		return text
	case score == 0:
		return "0"
	}
	return strconv.FormatFloat(score, 'g', -1, 64)
}
