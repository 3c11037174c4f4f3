package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"time"
)

// A webPage is the sequence of Redis commands that a framework sends for one page view.
type webPage struct {
	name, about string
	send        func(context.Context, *plain) error
}

var webPages = []webPage{
	{"django", "Django: 1 read", sendDjangoPage},
	{"express", "Express: 1 read, 1 write", sendExpressPage},
	{"spring", "Spring: 1 read, 2 writes", sendSpringPage},
	{"php", "PHP with locking: 2 reads, 3 writes", sendPHPPage},
	{"wordpress", fmt.Sprintf("WordPress: %d reads", wordPressReads), sendWordPressPage},
}

// wordPressReads is the number of cached objects that a WordPress page reads, one after another.
const wordPressReads = 90

// These are the data that the pages use. As in all workloads, a key is an ID in hex.
var (
	stringSessionID = paddedID("string session")
	hashSessionID   = paddedID("hash session")
	pageValue       = bytes.Repeat([]byte("x"), 500)
)

func cachedObjectID(i int) []byte { return paddedID(fmt.Sprint("object ", i)) }

// paddedID returns name as an ID of the length that the plain client requires.
func paddedID(name string) []byte { return fmt.Appendf(nil, "%*s", idLen, name) }

// storePageData stores the keys that the pages read.
func storePageData(ctx context.Context, c *plain) error {
	for i := range wordPressReads {
		if err := c.add(ctx, cachedObjectID(i), pageValue); err != nil {
			return err
		}
	}
	if err := c.add(ctx, stringSessionID, pageValue); err != nil {
		return err
	}
	return c.setHash(hashSessionID, pageValue)
}

func sendDjangoPage(ctx context.Context, c *plain) error {
	_, err := c.get(ctx, stringSessionID)
	return err
}

func sendExpressPage(ctx context.Context, c *plain) error {
	if _, err := c.get(ctx, stringSessionID); err != nil {
		return err
	}
	return c.update(":1", "EXPIRE", hex.EncodeToString(stringSessionID), "1440")
}

func sendSpringPage(_ context.Context, c *plain) error {
	if _, err := c.getHash(hashSessionID); err != nil {
		return err
	}
	key := hex.EncodeToString(hashSessionID)
	lastAccess := fmt.Sprint(time.Now().UnixNano())
	if err := c.update(":0", "HSET", key, "0", lastAccess); err != nil {
		return err
	}
	return c.update(":1", "PEXPIRE", key, "1440000")
}

func sendPHPPage(_ context.Context, c *plain) error {
	changed := fmt.Appendf(nil, "%*d", len(pageValue), time.Now().UnixNano())
	_, err := c.page(stringSessionID, changed)
	return err
}

func sendWordPressPage(ctx context.Context, c *plain) error {
	for i := range wordPressReads {
		if _, err := c.get(ctx, cachedObjectID(i)); err != nil {
			return err
		}
	}
	return nil
}

// update sends a Redis command that writes, and returns an error unless the reply is the line want.
func (c *plain) update(want string, command ...string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var args [][]byte
	for _, word := range command {
		args = append(args, []byte(word))
	}
	c.out = appendCommand(c.out[:0], args...)
	return c.write(func(r *bufio.Reader) error { return expect(r, want) })
}
