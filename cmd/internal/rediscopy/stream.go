package rediscopy

import (
	"fmt"
	"math"
	"strconv"
)

// readStream reads a stream's entries, its consumer groups and its last ID.
func (r valueReader) readStream() error {
	entries := func(start, count string) command { return command{"XRANGE", r.key, start, "+", "COUNT", count} }
	if err := r.readByID(entries, streamEntry); err != nil {
		return err
	}
	groups, err := r.conn.do("XINFO", "GROUPS", r.key)
	if err != nil {
		return err
	}
	for _, group := range groups.items {
		if err := r.readGroup(group); err != nil {
			return err
		}
	}
	info, err := r.conn.do("XINFO", "STREAM", r.key)
	if err != nil {
		return err
	}
	lastID := element{name: command{"XSETID"}, args: []string{info.field("last-generated-id")}}
	if added := info.field("entries-added"); added != "" { // Redis 7.0 introduced these counters.
		lastID.options = []string{"ENTRIESADDED", added, "MAXDELETEDID", info.field("max-deleted-entry-id")}
	}
	return r.visit([]element{lastID})
}

func streamEntry(entry reply) element {
	args := []string{entry.item(0).text}
	for _, fieldOrValue := range entry.item(1).items {
		args = append(args, fieldOrValue.text)
	}
	return element{name: command{"XADD"}, args: args}
}

// readGroup reads a consumer group with its consumers and pending entries. info is the group's part of XINFO GROUPS.
func (r valueReader) readGroup(info reply) error {
	group := info.field("name")
	consumers, err := r.conn.do("XINFO", "CONSUMERS", r.key, group)
	if err != nil {
		return err
	}
	create := element{
		name: command{"XGROUP", "CREATE"},
		args: []string{group, info.field("last-delivered-id"), "MKSTREAM"},
	}
	if read := info.field("entries-read"); read != "" {
		create.options = []string{"ENTRIESREAD", read}
	}
	elements := []element{create}
	for _, consumer := range consumers.items {
		args := []string{group, consumer.field("name")}
		elements = append(elements, element{name: command{"XGROUP", "CREATECONSUMER"}, args: args})
	}
	if err := r.visit(elements); err != nil {
		return err
	}
	pending := func(start, count string) command { return command{"XPENDING", r.key, group, start, "+", count} }
	return r.readByID(pending, func(entry reply) element { return pendingEntry(group, entry) })
}

// pendingEntry converts an item of the reply to XPENDING. No command can recreate a pending entry whose stream entry
// has been deleted. XCLAIM then does nothing, and Compare reports the difference.
func pendingEntry(group string, entry reply) element {
	id := entry.item(0).text
	consumer := entry.item(1).text
	idle := entry.item(2).text
	deliveries := entry.item(3).text
	return element{
		name:    command{"XCLAIM"},
		args:    []string{group, consumer, "0", id, "RETRYCOUNT", deliveries, "FORCE", "JUSTID"},
		options: []string{"IDLE", idle},
	}
}

// readByID pages through the replies to a command that lists items in the order of their stream IDs.
func (r valueReader) readByID(request func(start, count string) command, convert func(reply) element) error {
	pages := newPager(r.conn)
	for start := "-"; start != ""; {
		page, err := pages.read(func(count int) command { return request(start, strconv.Itoa(count)) })
		if err != nil || len(page.items) == 0 {
			return err
		}
		var elements []element
		for _, item := range page.items {
			elements = append(elements, convert(item))
		}
		if err := r.visit(elements); err != nil {
			return err
		}
		last := page.items[len(page.items)-1]
		start, err = nextID(last.item(0).text)
		if err != nil {
			return err
		}
	}
	return nil
}

// nextID returns the smallest stream ID after id, or "" if there is none. Redis has exclusive ranges only since 6.2.
func nextID(id string) (string, error) {
	var milliseconds, sequence uint64
	_, err := fmt.Sscanf(id, "%d-%d", &milliseconds, &sequence)
	switch {
	case err != nil:
		return "", errProtocol
	case sequence < math.MaxUint64:
		return fmt.Sprintf("%d-%d", milliseconds, sequence+1), nil
	case milliseconds < math.MaxUint64:
		return fmt.Sprintf("%d-0", milliseconds+1), nil
	}
	return "", nil
}
