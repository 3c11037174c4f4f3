package limits

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/distcache/distcache/raftstore"
)

// This file has the steps of TestSizedCluster. The site has about 3,000 pages, whose mean size is 170 kB.

// traffic returns a mix of writes, which changes about 10 MB.
func (r *sizedRun) traffic() []write {
	writes := r.setAll(r.pick(r.pages, 50), r.pick(r.logins, 1000), r.pick(r.objects, 500))
	writes = append(writes, r.setFields(r.pick(r.hash, 500))...)
	shuffle(r.random, writes)
	return writes
}

// whileWriting calls f, and executes writes concurrently.
func (r *sizedRun) whileWriting(ctx context.Context, writes []write, f func(context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return f(ctx) })
	group.Go(func() error { return r.client.write(ctx, writes) })
	return group.Wait()
}

func (r *sizedRun) rewrite(ctx context.Context) error {
	writes := r.setAll(r.pick(r.pages, 200), r.pick(r.logins, 3000))
	shuffle(r.random, writes)
	return r.client.write(ctx, writes, r.setFields(r.pick(r.hash, 2000)))
}

func (r *sizedRun) delete(ctx context.Context) error {
	keys := deleteAll(r.pick(r.pages, 100), r.pick(r.logins, 1500), r.pick(r.objects, 1000))
	return r.client.write(ctx, keys, r.deleteFields(r.pick(r.hash, 2000)))
}

// renew sends a burst of tiny commands, which move more data within the state file than a node has memory.
func (r *sizedRun) renew(ctx context.Context) error {
	return r.client.write(ctx, r.renewAll(r.pick(r.pages, 1700), r.pick(r.logins, 3000)))
}

// expire lets many keys expire at the same moment.
func (r *sizedRun) expire(ctx context.Context) error {
	keys := slices.Concat(r.pick(r.pages, 100), r.pick(r.logins, 1500), r.pick(r.objects, 1000))
	if err := r.client.write(ctx, expireAll(time.Now().Add(2*time.Second), keys)); err != nil {
		return err
	}
	// A key that an earlier write in doubt may bring back cannot show that the moment has passed.
	i := slices.IndexFunc(keys, func(k *modelKey) bool { return !k.mayExist() })
	if i < 0 {
		return fmt.Errorf("all %d keys have writes in doubt", len(keys))
	}
	return await(ctx, "the keys to expire", func() (bool, error) {
		count, err := r.client.readNumber(ctx, keys[i].db, "EXISTS", keys[i].name)
		return count == 0, err
	})
}

// evict writes three times as much to the limited cache as it holds. The cache must shrink to its limit, but not much
// further.
func (r *sizedRun) evict(ctx context.Context) error {
	if err := r.client.write(ctx, r.setAll(r.cache.keys)); err != nil {
		return err
	}
	if err := r.cluster.awaitServing(ctx); err != nil {
		return err
	}
	node := r.anyMember()
	return await(ctx, "the cache to shrink to its limit", func() (bool, error) {
		status, err := node.Status(ctx)
		if err != nil {
			return false, err
		}
		size := databaseBytes(status, r.cache)
		if size < cacheLimitBytes/2 {
			return false, fmt.Errorf("the cache has kept only %d bytes, but its limit is %d", size, cacheLimitBytes)
		}
		return size <= cacheLimitBytes, nil
	})
}

func databaseBytes(status raftstore.Status, db *database) int64 {
	if status.Databases == nil {
		return 0
	}
	for _, usage := range *status.Databases {
		if int(usage.DB) == db.number {
			return usage.Bytes
		}
	}
	return 0
}

// scatter sends a burst of small keys, which land between the logins and the pages in the state file.
func (r *sizedRun) scatter(ctx context.Context) error {
	return r.client.write(ctx, r.setAll(r.objects.keys))
}

// clear deletes the small keys that lie between the pages.
func (r *sizedRun) clear(ctx context.Context) error {
	return r.client.write(ctx, []write{flush(r.objects)})
}

// restore takes a backup, changes some keys, and then replaces all data with the backup.
func (r *sizedRun) restore(ctx context.Context) error {
	file := filepath.Join(r.cluster.dir, "backup")
	if err := r.cluster.administer(ctx, r.anyMember(), "backup", file); err != nil {
		return err
	}
	saved := map[*modelKey][]content{}
	for _, key := range r.allKeys() {
		saved[key] = key.possible
	}
	if err := r.client.write(ctx, r.traffic()); err != nil {
		return err
	}
	if err := r.cluster.administer(ctx, r.anyMember(), "restore", "-discard", file); err != nil {
		return err
	}
	for key, contents := range saved {
		if !slices.Equal(key.possible, contents) { // compareAllKeys compares the other keys.
			key.reset(contents)
		}
	}
	return os.Remove(file)
}

// compact compacts a node while the site moves many pages, which the node must then copy again.
func (r *sizedRun) compact(ctx context.Context) error {
	node := r.anyMember()
	// A new node with a seal key compacts itself once, and refuses a second compaction meanwhile.
	err := await(ctx, "the node's own compaction", func() (bool, error) {
		status, err := node.Status(ctx)
		return status.SealedSince != nil, err
	})
	if err != nil {
		return err
	}
	pages := r.pick(r.pages, 1000)
	writes := slices.Concat(r.setAll(pages[:100], r.pick(r.logins, 1000)), r.renewAll(pages[100:]))
	shuffle(r.random, writes)
	return r.whileWriting(ctx, writes, func(ctx context.Context) error {
		return r.cluster.administer(ctx, node, "compact")
	})
}

// restart stops or crashes a node, and starts it again after it has missed some writes.
func (r *sizedRun) restart(ctx context.Context) error {
	node := r.anyMember()
	signal := []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[r.random.IntN(2)]
	r.t.Logf("stopping %s with signal %d", node.Name, signal)
	if err := node.stop(ctx, signal); err != nil {
		return err
	}
	r.client.addresses = r.cluster.redisAddresses(node)
	if err := r.client.write(ctx, r.setAll(r.pick(r.pages, 300))); err != nil {
		return err
	}
	if err := r.cluster.start(node); err != nil {
		return err
	}
	if err := r.whileWriting(ctx, r.traffic(), r.cluster.awaitServing); err != nil {
		return err
	}
	r.client.addresses = r.cluster.redisAddresses(nil)
	return nil
}

// replaceNode joins a new node while the site writes, and then makes an old node leave.
func (r *sizedRun) replaceNode(ctx context.Context) error {
	c := r.cluster
	old, added := r.anyMember(), c.newNode("n4")
	added.configure("-peer", added.Peer, "-join", r.anyMember().Peer)
	if err := c.start(added); err != nil {
		return err
	}
	c.members = append(c.members, added)
	if err := r.whileWriting(ctx, r.traffic(), c.awaitServing); err != nil {
		return err
	}
	old.unwatch()
	if err := c.administer(ctx, old, "leave", "-yes"); err != nil {
		return err
	}
	if _, err := old.Wait(ctx); err != nil {
		return err
	}
	c.members = slices.DeleteFunc(c.members, func(n *sizedNode) bool { return n == old })
	r.client.addresses = c.redisAddresses(nil)
	return c.awaitServing(ctx)
}

// addRing makes the cluster encrypt with a new key ring, which starts the re-encryption of all records.
func (r *sizedRun) addRing(ctx context.Context) error {
	status, err := r.anyMember().Status(ctx)
	if err != nil {
		return err
	}
	r.oldRing = status.SealsWith
	if err := r.cluster.changeKeyFile(ctx, "-add", "-epoch", sealEpoch); err != nil {
		return err
	}
	return r.cluster.awaitAll(ctx, "the new key ring", r.usesNewRing)
}

func (r *sizedRun) usesNewRing(s raftstore.Status) bool {
	return s.SealCommon && s.SealsWith != "" && s.SealsWith != r.oldRing
}

// dropOldRing completes the replacement that addRing has begun.
func (r *sizedRun) dropOldRing(ctx context.Context) error {
	err := r.cluster.awaitAll(ctx, "re-encryption", func(s raftstore.Status) bool {
		return r.usesNewRing(s) && s.OlderSessions+s.OlderRecords == 0
	})
	if err != nil {
		return err
	}
	if err := r.cluster.changeKeyFile(ctx, "-drop", r.oldRing); err != nil {
		return err
	}
	return r.cluster.awaitAll(ctx, "the old key ring to go", func(s raftstore.Status) bool {
		return !strings.Contains(s.SealedBy, r.oldRing)
	})
}
