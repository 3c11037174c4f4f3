package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/wire"
)

func recordsCommand() *command {
	return &command{
		name:        "records",
		operands:    "[get KEY | delete KEY | -summary] [-db N]",
		subcommands: []string{"get", "delete"},
		summary:     "list, sum up, show or delete Redis and memcached keys",
		about: `Lists the records (Redis and memcached keys) of one database, with their types and expiry times. At
most -limit records are shown. memcached clients use database 0, unless -memcached-db gives their port
another one. If the list is empty and -db is not given, standard error names the databases with keys.

  records                        list records in database 0
  records -db 1 -prefix cart:    list keys in database 1 with this prefix
  records -summary               show what fills all databases, by prefix
  records get cart:17 -db 1      show one record; -with-data adds its value
  records delete cart:17 -db 1   delete the record

-summary shows the number of keys, their size and the largest key for each prefix, such as "shop:cart:".
It reads no values. Each key is in one line: a rare prefix counts for a shorter one, or for "(other)".
With -prefix, the total is that of exactly this prefix, and the lines show the prefixes that extend it.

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
	summary    bool
}

func recordsFlags(set *config.Set, o *options) {
	addOneDatabase(set, o, "0", "the number of the database that holds the records")

	isList := func(operands []string) bool { return len(operands) == 0 }
	set.Scope(config.Scope{Name: "the list of records", Matches: isList})
	o.maxRecords = defaultListLimit
	set.String(&o.prefix, "prefix", "P", "a prefix of a key", "list only keys with this prefix")
	set.Count(&o.maxRecords, admin.MaxList, "limit", "maximum number of records to list, or with -summary, "+
		"of prefixes per database, which is 20 unless this flag is given")
	set.Bool(&o.summary, "summary", "sum up the keys by prefix, in all databases unless -db is given")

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
		if c.summary {
			return c.summarizeRecords(prefix)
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
	if err := c.printRecordList(found); err != nil {
		return err
	}
	if len(found.Records) == 0 && c.db == nil {
		c.mentionOtherDatabases(ctx)
	}
	return nil
}

// mentionOtherDatabases names the databases other than 0 that have keys, so that an empty list of database 0 is not
// mistaken for an empty store.
func (c *call) mentionOtherDatabases(ctx context.Context) {
	others, err := c.otherDatabasesWithKeys(ctx)
	switch {
	case err != nil:
		c.warnf("this list covers only database 0, and the others could not be checked: %s", sanitize(err.Error()))
	case len(others) > 0:
		fmt.Fprintf(c.stderr, "This list covers only database 0. There are keys in %s; use -db to list them.\n",
			describeDatabases(others))
	}
}

// otherDatabasesWithKeys returns the databases other than 0 that have keys. It prefers the node's status, because each
// listing is written to the node's log.
func (c *call) otherDatabasesWithKeys(ctx context.Context) (others []int, err error) {
	status, err := c.node.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range status.Databases.List() {
		if d.DB != 0 && d.Keys > 0 {
			others = append(others, int(d.DB))
		}
	}
	if status.Role != admin.RoleMemory || status.Records == 0 {
		return others, nil
	}
	// The status of an in-memory server has only the total number of records.
	for db := uint8(1); db < wire.Databases; db++ {
		found, err := c.node.Records(ctx, db, "", 1)
		if err != nil {
			return nil, err
		}
		if len(found.Records) > 0 {
			others = append(others, int(db))
		}
	}
	return others, nil
}

func (c *call) printRecordList(found admin.RecordList) error {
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
