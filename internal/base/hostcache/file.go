package hostcache

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/base/atomicfile"
)

// FileName is the name of the file in which a node keeps its Cache. The file holds a JSON array of records. Its name
// begins with a dot, because every release ignores such files in a data directory.
const FileName = ".hosts.json"

// maxFileBytes is the size of the largest file that Load reads.
const maxFileBytes = 16 << 20

// A file is the state of a Cache's copy on disk. Cache.mu guards it.
type file struct {
	path string // path is empty until SaveIn is called.
	// dirty is set while the Cache has changes that no write of the file includes yet.
	dirty   bool
	writing bool // writing is set while a goroutine writes the file.
	failing bool // failing is set if the last write failed.
}

// Load reads the addresses that were saved in the directory dir. Call it before the first lookup. A missing file is
// ignored. So is a damaged or unreadable file, with a warning.
func (c *Cache) Load(dir string) {
	path := filepath.Join(dir, FileName)
	records, err := read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Warn("ignoring the file of remembered host addresses", "file", path, "error", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range records {
		c.add(r)
	}
}

func read(path string) (records []record, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("not a regular file of at most %d bytes", maxFileBytes)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(data, &records)
	if err != nil || len(records) > maxNames || slices.ContainsFunc(records, record.unusable) {
		return nil, errors.New("the file is damaged")
	}
	return records, nil
}

// unusable reports whether r lacks addresses or has an invalid one. Such a record is neither saved nor loaded. A
// wildcard such as 0.0.0.0 is invalid, so that no file can make a listener accept connections on all interfaces.
func (r record) unusable() bool {
	invalid := func(ip netip.Addr) bool { return !ip.IsValid() || ip.WithZone("").Unmap().IsUnspecified() }
	if r.Worked.IsValid() && invalid(r.Worked) {
		return true
	}
	return len(r.Addresses) == 0 || len(r.Addresses) > maxAddresses || slices.ContainsFunc(r.Addresses, invalid)
}

// SaveIn makes c save its addresses in the directory dir, in the background, whenever they have changed. No file is
// created until a name has been resolved.
func (c *Cache) SaveIn(dir string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.file.path = filepath.Join(dir, FileName)
	c.save()
}

// save starts to write the file if it is out of date. A write that fails is repeated by the next call. The caller holds
// c.mu.
func (c *Cache) save() {
	if c.file.path == "" || !c.file.dirty || c.file.writing || c.ctx.Err() != nil {
		return
	}
	c.file.writing = true
	c.wg.Go(func() {
		for c.writeChanges() {
		}
	})
}

// writeChanges writes the file once, and reports whether it must be written again.
func (c *Cache) writeChanges() (again bool) {
	c.mu.Lock()
	records := []record{}
	for _, e := range c.entries {
		if !e.unusable() {
			records = append(records, e.record)
		}
	}
	path, failing := c.file.path, c.file.failing
	c.file.dirty = false
	c.mu.Unlock()

	err := write(path, records)
	if err != nil && !failing {
		c.log.Warn("cannot save the remembered host addresses; the next start may need DNS", "file", path, "error", err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.file.failing = err != nil
	c.file.writing = c.file.dirty && !c.file.failing
	c.file.dirty = c.file.dirty || c.file.failing
	return c.file.writing
}

func write(path string, records []record) error {
	slices.SortFunc(records, func(a, b record) int { return strings.Compare(a.Host, b.Host) })
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := json.NewEncoder(f).Encode(records); err != nil {
		return err
	}
	return f.Commit()
}
