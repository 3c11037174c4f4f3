package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"time"
)

// A webPage is the sequence of Redis commands that a framework sends for one page view.
type webPage struct {
	name, about string
	send        func(context.Context, *plain) error
	isCached    bool // whether the page uses cachedDB
	// prepare, if not nil, is called before each page, and is not timed.
	prepare func(context.Context, *plain) error
}

var webPages = []webPage{
	{name: "django", about: "Django: 1 read", send: sendDjangoPage},
	{name: "express", about: "Express: 1 read, 1 write", send: sendExpressPage},
	{name: "spring", about: "Spring: 1 read, 2 writes", send: sendSpringPage},
	{name: "php", about: "PHP with locking: 2 reads, 3 writes", send: sendPHPPage},
	{name: "wordpress", about: fmt.Sprintf("WordPress: %d reads", wordPressReads), send: sendWordPressPage},
	{name: "warm", about: "WordPress, -proxy-cache: warm", send: sendWordPressPage, isCached: true},
	{name: "changing", about: "WordPress, -proxy-cache: 1 key changes per page", send: sendWordPressPage,
		isCached: true, prepare: changeOneObject},
	{name: "cold", about: "WordPress, -proxy-cache: cold", send: sendColdPage, isCached: true,
		prepare: storeColdObjects},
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

func sendWordPressPage(ctx context.Context, c *plain) error { return readObjects(ctx, c, 0) }

// readObjects reads the objects of one WordPress page, from the object with the number first on.
func readObjects(ctx context.Context, c *plain, first int) error {
	for i := range wordPressReads {
		if _, err := c.get(ctx, cachedObjectID(first+i)); err != nil {
			return err
		}
	}
	return nil
}

func changeOneObject(ctx context.Context, c *plain) error {
	return c.add(ctx, cachedObjectID(rand.IntN(wordPressReads)), pageValue)
}

// coldObjects is the number of the first object that a cold page reads. No earlier page has read these objects.
var coldObjects int

func storeColdObjects(_ context.Context, c *plain) error {
	coldObjects += wordPressReads
	command := []string{"MSET"}
	for i := range wordPressReads {
		command = append(command, hex.EncodeToString(cachedObjectID(coldObjects+i)), string(pageValue))
	}
	return c.update("+OK", command...)
}

func sendColdPage(ctx context.Context, c *plain) error { return readObjects(ctx, c, coldObjects) }

// selectDB makes c use the database db.
func (c *plain) selectDB(db int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = appendCommand(c.out[:0], []byte("SELECT"), fmt.Append(nil, db))
	if err := c.send(); err != nil {
		return err
	}
	return expect(c.in, "+OK")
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
