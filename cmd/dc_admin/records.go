package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/bytesize"
)

func recordsCommand() *command {
	return &command{
		name:        "records",
		operands:    "[get KEY | delete KEY] [-db N] [-prefix P]",
		subcommands: []string{"get", "delete"},
		summary:     "list, show or delete Redis and memcached keys",
		about: `Lists the records (Redis and memcached keys) of one database, with their types and expiry times. At
most -limit records are shown. memcached clients use database 0.

  records                        list records in database 0
  records -db 1 -prefix cart:    list keys in database 1 with this prefix
  records get cart:17 -db 1      show one record; -with-data adds its value
  records delete cart:17 -db 1   delete the record

With -with-data, a collection has one line per element: a hash's field and its value, a sorted set's
member and its score, or the ID of a stream's entry and its fields and values.

A key that contains spaces or special bytes is shown as a quoted string, and you can pass it in the
same form. The exit status is 3 if the record does not exist. The node logs who made the request and
the start of the key.`,
		flags:   recordsFlags,
		timeout: readTimeout,
		run:     records,
	}
}

type recordsOptions struct {
	maxRecords uint64
}

func recordsFlags(set *config.Set, o *options) {
	addOneDatabase(set, o, "0", "the number of the database that holds the records")

	isList := func(operands []string) bool { return len(operands) == 0 }
	set.Scope(config.Scope{Name: "the list of records", Matches: isList})
	o.maxRecords = defaultListLimit
	set.String(&o.prefix, "prefix", "P", "a prefix of a key", "list only keys with this prefix")
	set.Count(&o.maxRecords, admin.MaxList, "limit", "maximum number of records to list")

	set.Scope(config.Subcommand("records get"))
	set.Bool(&o.withData, "with-data", "also show the value, which may be secret")
}

func records(ctx context.Context, c *call) error {
	db, err := c.oneDatabase("records")
	if err != nil {
		return err
	}
	if len(c.operands) == 0 {
		prefix, err := unquoteKey(c.prefix)
		if err != nil {
			return err
		}
		return c.listRecords(ctx, db, prefix)
	}
	if len(c.operands) != 2 || !slices.Contains(recordsCommand().subcommands, c.operands[0]) {
		return config.Usagef(`"records" takes either no arguments, "get KEY" or "delete KEY"`)
	}
	key, err := unquoteKey(c.operands[1])
	if err != nil {
		return err
	}
	if c.operands[0] == "delete" {
		if err := c.node.DeleteRecord(ctx, db, key); err != nil {
			return withNotFoundStatus(err)
		}
		return c.printSuccess("Deleted the record.")
	}
	r, err := c.node.Record(ctx, db, key, c.withData)
	if err != nil {
		return withNotFoundStatus(err)
	}
	return c.printRecord(r)
}

// printRecord prints r, a Redis or memcached key. With -with-data, it prints each element of a Redis collection on its
// own line.
func (c *call) printRecord(r admin.Record) error {
	elements, isCollection := r.Elements()
	if c.json {
		return c.printJSON(struct {
			admin.Record
			Elements []admin.Element `json:"elements,omitempty"`
		}{r, elements})
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(tw, "key\t%s\ntype\t%s\nexpires\t%s\n", quoteHex(r.Key), sanitize(r.Type), recordExpires(r))
	if r.Size != nil {
		fmt.Fprintf(tw, "size\t%s\n", bytesize.Format(int64(*r.Size)))
	}
	if c.withData && isCollection {
		fmt.Fprintf(tw, "elements\t%d\n", len(elements))
		for _, e := range elements {
			fmt.Fprintf(tw, "value\t%s\n", elementText(e))
		}
	} else if c.withData {
		fmt.Fprintf(tw, "value\t%s\n", quoteHex(r.Data))
	}
	return tw.Flush()
}

// elementText formats one element of a Redis collection as its stream ID, data and score, separated by spaces.
func elementText(e admin.Element) string {
	words := []string{e.ID}
	for _, data := range e.Data {
		words = append(words, quoteHex(data))
	}
	return strings.TrimSpace(strings.Join(append(words, e.Score), " "))
}

func (c *call) listRecords(ctx context.Context, db uint8, prefix string) error {
	found, err := c.node.Records(ctx, db, prefix, int(c.maxRecords))
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(found)
	}
	tw := tabwriter.NewWriter(c.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "KEY\tTYPE\tEXPIRES")
	for _, r := range found.Records {
		fmt.Fprintf(tw, "%s\t%s\t%s\n", quoteHex(r.Key), sanitize(r.Type), recordExpires(r))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	if found.More {
		fmt.Fprintf(c.stderr, "Showing %d; use -limit for more.\n", len(found.Records))
	}
	return nil
}

func recordExpires(r admin.Record) string {
	if r.Expires == nil {
		return "never"
	}
	return formatExpiry(*r.Expires)
}

// quoteHex decodes the hex string digits for display. If the result is printable ASCII without spaces, it is returned
// unchanged. Otherwise it is returned as a quoted Go string.
func quoteHex(digits string) string {
	b, err := hex.DecodeString(digits)
	if err != nil {
		return sanitize(digits)
	}
	text := string(b)
	if q := strconv.QuoteToASCII(text); text == "" || q != `"`+text+`"` || strings.ContainsRune(text, ' ') {
		return q
	}
	return text
}

// unquoteKey parses a key from the command line. A key that starts with a double quote is read as a quoted Go string;
// any other key is taken literally.
func unquoteKey(text string) (string, error) {
	if !strings.HasPrefix(text, `"`) {
		return text, nil
	}
	s, err := strconv.Unquote(text)
	if err != nil {
		return "", config.Usagef(`%s starts with a quote but is not a valid quoted string such as "a\x00b"`, text)
	}
	return s, nil
}
