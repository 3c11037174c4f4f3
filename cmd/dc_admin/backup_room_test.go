package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// nightBytes is the size of the old backups in these tests. It is a little less than a multiple of any page size.
const nightBytes = 64<<10 - 100

func TestVictimsForRoom(t *testing.T) {
	const id, fails = "fedcba9876543210", -1
	cut := func(t *testing.T, name string) { testutil.OK(t, os.Truncate(name, nightBytes-1)) }
	for name, test := range map[string]struct {
		prepare func(t *testing.T, nights []string)
		date    time.Time // date is the new backup's date, if its clock is wrong.
		needs   int64     // needs is by how many old backups the new backup exceeds the free space.
		want    []int
	}{
		"fits after two": {needs: 2, want: []int{0, 1}},
		"fits after all": {needs: 3, want: []int{0, 1, 2}},
		"never fits":     {needs: 4, want: []int{fails}},
		"the newest is cut": {needs: 3, want: []int{3, 0, 1},
			prepare: func(t *testing.T, nights []string) { cut(t, nights[3]) }},
		"all newer damaged files go": {needs: 1, want: []int{3, 2},
			prepare: func(t *testing.T, nights []string) { cut(t, nights[3]); cut(t, nights[2]) }},
		"none is intact": {needs: 1, want: []int{fails}, prepare: func(t *testing.T, nights []string) {
			for _, name := range nights {
				cut(t, name)
			}
		}},
		"a hard link holds the space": {needs: 1, want: []int{1},
			prepare: func(t *testing.T, nights []string) { testutil.OK(t, os.Link(nights[0], "copy")) }},
		"a lost cluster's backup stays": {needs: 1, want: []int{0},
			prepare: func(t *testing.T, _ []string) { putNights(t, "0123456789abcdef", 2001, 1, 3*nightBytes) }},
		"the clock is unset": {date: time.Unix(60, 0), needs: 1, want: []int{fails}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			nights := putNights(t, id, 2002, 4, nightBytes)
			if test.prepare != nil {
				test.prepare(t, nights)
			}
			const room = 10_000
			added := backupSummary{offline.BackupInfo{Time: test.date, ClusterID: id}, test.needs * nightBytes}
			if test.date.IsZero() {
				added.info.Time = time.Now()
			}
			r, err := (&call{stderr: io.Discard}).openRotation(t.Context(), ".", "", added)
			testutil.OK(t, err)
			victims, err := r.victimsForRoom(room)
			var got []int
			for _, b := range victims {
				got = append(got, slices.Index(nights, b.path))
			}
			if err != nil {
				got = append(got, fails)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got the victims %v and the error %v, want %v", got, err, test.want)
			}
		})
	}
}

// connectToNode returns a client of the node that the test serves.
func connectToNode(t *testing.T) *admin.Client {
	socket := strings.TrimPrefix(os.Getenv("DC_ADMIN_CONNECT"), "UNIX:")
	client := admin.NewClient(func(ctx context.Context) (net.Conn, error) {
		return testutil.NetworkOf(t).Dial(ctx, socket)
	})
	t.Cleanup(client.Close)
	return client
}

func TestRoomIsMadeOnlyWhileThatHelps(t *testing.T) {
	for name, test := range map[string]struct {
		err     error
		rooms   []int64 // rooms holds the free space at each failed attempt.
		deleted int
		fails   bool
	}{
		"quota":                  {err: syscall.EDQUOT, rooms: []int64{0}, deleted: 1},
		"the data have grown":    {err: syscall.ENOSPC, rooms: []int64{0, nightBytes}, deleted: 2},
		"a snapshot holds space": {err: syscall.ENOSPC, rooms: []int64{0, 0}, deleted: 1, fails: true},
		"another error":          {err: syscall.EIO, rooms: []int64{0}, fails: true},
	} {
		runBackupBubble(t, name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			_, id := newCluster(t, 1000)
			nights := putNights(t, id, 2002, 4, nightBytes)
			c := &call{options: new(options), stderr: io.Discard, node: connectToNode(t)}
			write := func(context.Context, string) (written backupSummary, err error) {
				if len(test.rooms) > 0 {
					written.size, err = test.rooms[0], test.err
					test.rooms = test.rooms[1:]
				}
				return written, err
			}
			_, _, err := c.addBackup(t.Context(), ".", write)
			if (err != nil) != test.fails || test.fails && !errors.Is(err, test.err) {
				t.Errorf("got the error %v", err)
			}
			expectDir(t, ".", nights[test.deleted:]...)
		})
	}
}

func TestFullDiskCostsNoBackupInVain(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		dir := testutil.SmallDisk(t, 8*64<<10)
		t.Chdir(dir)
		s, id := newCluster(t, 8*nightBytes)
		nights := putNights(t, id, 2002, 4, nightBytes)
		code, _, notes := runWithStatus(t, "backup", dir)
		if code != 1 || !strings.Contains(notes, "no backup was deleted") {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
		expectDir(t, ".", nights...)

		putValue(t, s, 11*nightBytes/2)
		name, _ := backupToWorkingDir(t)
		mustRun(t, "backup", "-verify", name)
		expectDir(t, ".", append(nights[2:], filepath.Base(name))...)
	})
}
