package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/admin/web"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

const (
	topInterval = time.Second
	// topRefreshTimeout is how long "dc_admin top" waits for a node's response before it reports the node as
	// unresponsive. Even a healthy node can take a second, because it waits that long for the statistics of other
	// members.
	topRefreshTimeout = 3 * time.Second
	// topWidth and topHeight are the display size to assume if the terminal's size is unknown.
	topWidth, topHeight = 80, 24
	maxNameWidth        = 16
	maxRequestWidth     = 24
	headlineHeight      = 2
)

func topCommand() *command {
	return &command{
		name:    "top",
		summary: "show a live overview of the cluster",
		about: `Shows whether the cluster is serving, and each member's load over the last five seconds. The
problems are listed below, with the most likely cause of slowness first. A member is marked with "!"
if it impairs the service or its redundancy, and with "*" if it has only warnings, such as a busy
CPU. The display refreshes every second until you press Ctrl-C. With -once or -json, or if the
output is not a terminal, it is printed once.

SYNC is the fsync latency of the Raft log. VOTERS is how long the leader waits for a quorum to
respond. BUSY is the machine's CPU utilization. A dash means that there is no measurement.

The last table shows the slowest requests of the last minute. Its "writes" row splits the average
write latency of the slowest second into four stages: waiting for a log entry, writing it to the
leader's disk, replicating it to a majority, and applying it.`,
		flags:             topFlags,
		timeout:           readTimeout,
		timeoutPerRequest: true,
		run:               top,
	}
}

type topOptions struct {
	once bool
}

func topFlags(set *config.Set, o *options) {
	set.Bool(&o.once, "once", "print the overview once and exit")
}

func top(ctx context.Context, c *call) error {
	if err := c.checkNoOperands("top"); err != nil {
		return err
	}
	g, err := c.fetchView(ctx, c.timeout)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(g)
	}
	if c.once || c.screen == nil {
		_, err := io.WriteString(c.out, strings.Join(g.lines(topWidth), "\n")+"\n")
		return err
	}
	// Suppress the "still running" notices, because the display already shows when the node is unresponsive.
	defer c.activity.pause()()
	return c.refresh(ctx, c.screen, g)
}

// A topView is the content of the top command's display, for either a cluster or a dc_client. It marshals to the same
// JSON as the admin API's response.
type topView interface {
	// lines renders the display as lines of at most width characters, starting with the headline.
	lines(width int) []string
	source() string // returns the name of the process that was queried
}

func (c *call) fetchView(ctx context.Context, timeout time.Duration) (topView, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	o, err := c.node.Overview(ctx)
	if errors.Is(err, admin.ErrProxy) {
		p, err := c.node.Proxy(ctx)
		return proxyView{p}, err
	}
	return clusterView{o}, err
}

// These constants are terminal escape sequences. The first two switch to the terminal's alternate screen and back,
// which restores the previous screen contents. The cursor and erase sequences work on every terminal since the VT100.
const (
	enterAltScreen, leaveAltScreen               = "\x1b[?1049h\x1b[?25l", "\x1b[?25h\x1b[?1049l"
	cursorHome, eraseToLineEnd, eraseToScreenEnd = "\x1b[H", "\x1b[K", "\x1b[J"
)

// refresh redraws the screen of "dc_admin top" on the terminal f once per second, until ctx is done. g is the first
// view to draw. If the node stops responding, the latest view stays on the screen and is marked as out of date.
func (c *call) refresh(ctx context.Context, f *os.File, g topView) (err error) {
	defer func() {
		_, last := io.WriteString(f, leaveAltScreen)
		err = errors.Join(err, last)
	}()
	if _, err := io.WriteString(f, enterAltScreen); err != nil {
		return err
	}
	t := time.NewTicker(topInterval)
	defer t.Stop()
	lastResponse, fetchErr := time.Now(), error(nil)
	for {
		width, height, err := term.GetSize(int(f.Fd()))
		if err != nil || width <= 0 || height <= 0 {
			width, height = topWidth, topHeight
		}
		lines := g.lines(width)
		if fetchErr != nil {
			late := fmt.Sprintf("%s has not responded for %v. The statistics below are out of date.", g.source(),
				time.Since(lastResponse).Round(time.Second))
			if !errors.Is(fetchErr, context.DeadlineExceeded) {
				late += " (" + fetchErr.Error() + ")"
			}
			copy(lines, headline(late, width))
		}
		lines = lines[:min(len(lines), height)]
		frame := cursorHome + strings.Join(lines, eraseToLineEnd+"\r\n") + eraseToLineEnd + eraseToScreenEnd
		if _, err := io.WriteString(f, frame); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
		now, err := c.fetchView(ctx, min(topRefreshTimeout, c.timeout))
		if ctx.Err() != nil {
			return nil
		}
		fetchErr = err
		if err == nil {
			g, lastResponse = now, time.Now()
		}
	}
}

// headline wraps text into exactly headlineHeight lines, so that the lines below it never move.
func headline(text string, width int) []string {
	return append(wrap(sanitize(text), width), make([]string, headlineHeight)...)[:headlineHeight]
}

// problemLines formats problems as lines of at most width characters, or returns a line that says there are none.
func problemLines(problems []loadstats.Problem, width int) (lines []string) {
	if len(problems) == 0 {
		return []string{"No problems found."}
	}
	for _, p := range problems {
		line := problemLine(p)
		if p.Warning {
			line = "warning: " + line
		}
		lines = append(lines, wrap(line, width)...)
	}
	return lines
}

// memberMark returns the prefix of a member's row: "! " if one of its problems impairs the service or its redundancy,
// "* " if it has only warnings, and otherwise blanks.
func memberMark(name string, problems []loadstats.Problem) string {
	mark := "  "
	for _, p := range problems {
		switch {
		case p.Node != name:
		case p.Warning:
			mark = "* "
		default:
			return "! "
		}
	}
	return mark
}

// A clusterView renders the top command's display for a cluster.
type clusterView struct{ admin.Overview }

func (o clusterView) source() string { return o.Node }

func (o clusterView) lines(width int) []string {
	lines := append(headline(o.ServiceState(), width), clip(leaderLine(o.Overview), width))
	if o.Usage != nil {
		lines = append(lines, clip(usageLine(o.Usage), width))
	}
	lines = appendSections(lines, memberTable(o.Overview, width))
	var work []string
	for _, m := range o.Members {
		if m.Doing != "" {
			work = append(work, wrap(sanitize(m.Name+" is "+m.Doing), width)...)
		}
	}
	isClusterLimited := o.Usage != nil && (o.Usage.MaxItems != 0 || o.Usage.MaxBytes != 0)
	databases := shortDatabaseTable(o.Databases, isClusterLimited, width)
	return appendSections(lines, problemLines(o.Problems, width), work, databases,
		slowestTable(o.Slowest, width, nameWidth(o.Overview)))
}

// appendSections appends each non-empty part to lines, preceded by a blank line.
func appendSections(lines []string, parts ...[]string) []string {
	for _, part := range parts {
		if len(part) > 0 {
			lines = append(append(lines, ""), part...)
		}
	}
	return lines
}

func leaderLine(o admin.Overview) string {
	switch {
	case len(o.Members) == 1 && o.Members[0].Role == admin.RoleMemory:
		return sanitize(o.Node) + " keeps sessions in memory only."
	case o.Leader == "":
		return fmt.Sprintf("There is no leader (term %d, as seen by %s).", o.Term, sanitize(o.Node))
	}
	return fmt.Sprintf("%s is the leader (term %d, as seen by %s).", sanitize(o.Leader), o.Term, sanitize(o.Node))
}

// usageLine says how full the store is.
func usageLine(u *admin.Usage) string {
	items := fmt.Sprintf("Keys: %s, TLS sessions: %s", formatNumber(float64(u.Keys), 1000),
		formatNumber(float64(u.TLSSessions), 1000))
	if limit := float64(u.MaxItems); limit > 0 {
		items += fmt.Sprintf(" (%.0f%% of %s)", 100*float64(u.Keys+u.TLSSessions)/limit, formatNumber(limit, 1000))
	}
	size := bytesize.Format(u.Bytes)
	if u.MaxBytes > 0 {
		size += " of " + bytesize.Format(u.MaxBytes)
	}
	return fmt.Sprintf("%s. Size: %s.", items, size)
}

// memberTable renders top's table with one row per member, sorted by name. The column widths depend only on the
// members' names, so the layout is stable between refreshes.
func memberTable(o admin.Overview, width int) []string {
	rows := [][]string{{"  NODE", "STATE", "REQ/S", "HITS", "P50", "P99", "SYNC", "VOTERS", "BUSY", "MEMORY", "LAG"}}
	byName := func(a, b raftstore.Member) int { return strings.Compare(a.Name, b.Name) }
	for _, m := range slices.SortedStableFunc(slices.Values(o.Members), byName) {
		name := memberMark(m.Name, o.Problems) + clip(sanitize(m.Name), maxNameWidth)
		rows = append(rows, append([]string{name, orDash(string(m.Role))}, loadCells(m)...))
	}
	return columns(rows, width, -2-nameWidth(o), -len(raftstore.RoleUnreachable), 5, 4, 5, 5, 5, 6, 4, 6, 5)
}

// nameWidth returns the column width needed for the members' names, at most maxNameWidth.
func nameWidth(o admin.Overview) int {
	width := len("NODE")
	for _, m := range o.Members {
		width = max(width, utf8.RuneCountInString(m.Name))
	}
	return min(width, maxNameWidth)
}

// slowestTable renders a table of the slowest requests. For writes, it also shows the time spent in each stage.
// nodeWidth is the width of the NODE column. If nodeWidth is 0, as for a proxy, the table shows only each request and
// its duration.
func slowestTable(all []loadstats.Slow, width, nodeWidth int) []string {
	if len(all) == 0 {
		return nil
	}
	rows := [][]string{{"  SLOWEST IN A MINUTE", "NODE", "TOOK", "WAITED", "LOG", "MAJORITY", "APPLIED"}}
	for _, s := range all {
		rows = append(rows, []string{"  " + clip(sanitize(web.RequestLabel(s.Request)), maxRequestWidth),
			orDash(clip(s.Node, maxNameWidth)),
			formatLatency(s.Took), formatLatency(s.Waited), formatLatency(s.Log), formatLatency(s.Majority),
			formatLatency(s.Apply)})
	}
	if nodeWidth > 0 {
		return columns(rows, width, -2-maxRequestWidth, -nodeWidth, 5, 6, 5, 8, 7)
	}
	for i, row := range rows {
		rows[i] = []string{row[0], row[2]}
	}
	return columns(rows, width, -2-maxRequestWidth, 5)
}

// loadCells returns the load statistics of member m as table cells, for the columns REQ/S through LAG. An unknown value
// is shown as a dash.
func loadCells(m raftstore.Member) []string {
	cells := slices.Repeat([]string{"-"}, 9)
	if m.Role == raftstore.RoleUnreachable {
		return cells
	}
	cells[8] = formatNumber(float64(m.Lag), 1000)
	r := admin.Stats(m.Recent)
	if r == nil {
		return cells
	}
	cells[0] = formatNumber(r.Rate, 1000)
	if reads := r.Hits + r.Misses; reads > 0 {
		cells[1] = fmt.Sprintf("%.0f%%", 100*r.Hits/reads)
	}
	for i, s := range []float64{r.P50, r.P99, r.LogSync, r.Round} {
		cells[2+i] = formatLatency(s)
	}
	if r.Busy > 0 {
		cells[6] = fmt.Sprintf("%.0f%%", 100*r.Busy)
	}
	if r.Memory > 0 {
		cells[7] = formatNumber(float64(r.Memory), 1024)
	}
	return cells
}

// formatNumber formats v in at most five characters, such as "12.3k". step is the factor between units: 1000 or 1024.
func formatNumber(v, step float64) string {
	units := []string{"", "k", "M", "G", "T"}
	for v >= step && len(units) > 1 {
		v, units = v/step, units[1:]
	}
	if v >= 99.95 || v == float64(int(v)) {
		return fmt.Sprintf("%.0f%s", v, units[0])
	}
	return fmt.Sprintf("%.1f%s", v, units[0])
}

// formatLatency formats a duration in at most five characters, such as "2.3ms". It returns "-" for zero.
func formatLatency(seconds float64) string {
	switch {
	case seconds <= 0:
		return "-"
	case seconds < 0.9995e-3:
		return fmt.Sprintf("%.0fus", seconds*1e6)
	case seconds < 9.95e-3:
		return fmt.Sprintf("%.1fms", seconds*1e3)
	case seconds < 0.9995:
		return fmt.Sprintf("%.0fms", seconds*1e3)
	case seconds < 99.95:
		return fmt.Sprintf("%.1fs", seconds)
	}
	return fmt.Sprintf("%.0fs", seconds)
}

// columns lays out rows in columns of the given widths, and truncates each line to width characters. As in package fmt,
// a negative column width means left alignment.
func columns(rows [][]string, width int, widths ...int) (lines []string) {
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = fmt.Sprintf("%*s", widths[i], cell)
		}
		lines = append(lines, strings.TrimRight(clip(strings.Join(cells, " "), width), " "))
	}
	return lines
}

// clip truncates s to at most width runes.
func clip(s string, width int) string {
	if utf8.RuneCountInString(s) <= width {
		return s
	}
	return string([]rune(s)[:width])
}

// wrap breaks s into lines of at most width runes, at word boundaries where possible.
func wrap(s string, width int) []string {
	var words []string
	for word := range strings.FieldsSeq(s) {
		for part := range slices.Chunk([]rune(word), max(1, width)) {
			words = append(words, string(part))
		}
	}
	return config.Wrap(words, width)
}
