package limits

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	// minStoredBytes is the least size of the values that each node stores when a step begins.
	minStoredBytes = 2 * memoryLimit
	// stepTimeout only guards against hangs.
	stepTimeout = 10 * time.Minute
)

// A sizedRun is one run of TestSizedCluster.
type sizedRun struct {
	*site
	t       *testing.T
	cluster *sizedCluster
	client  *siteClient
	oldRing string // oldRing is the ID of the key ring that is being replaced.
}

// A step is something that a site or its operator does to a cluster.
type step struct {
	name string
	run  func(context.Context) error
}

// TestSizedCluster checks that nodes that are sized by docs/capacity.md are never killed for lack of memory, and lose
// no data. Three nodes in cgroups of 256 MiB store twice as much data, and go through all steps in a random order.
// LIMITS_SEED selects the order and the data.
func TestSizedCluster(t *testing.T) {
	ctx, abort := limitsContext(t)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("LIMITS_SEED"), "1"), 10, 64)
	testutil.OK(t, err)
	t.Logf("to repeat this run: make limits RUN=%s SEED=%d", t.Name(), seed)
	r := &sizedRun{
		site:    newSite(rand.New(rand.NewPCG(seed, 0))),
		t:       t,
		cluster: newSizedCluster(t, abort),
		client:  &siteClient{failures: map[string]int{}},
	}
	defer func() { t.Logf("requests that were repeated, by error code: %v", r.client.failures) }()

	r.cluster.perform(ctx, step{"start and fill the cluster", r.fill})
	for _, s := range r.shuffledSteps() {
		r.cluster.perform(ctx, s)
		r.cluster.perform(ctx, step{"  compare the changed keys, and refill", r.compareAndRefill})
	}
	r.cluster.perform(ctx, step{"finish re-encrypting, and drop the old key ring", r.dropOldRing})
	r.cluster.perform(ctx, step{"compare all keys", r.compareAllKeys})
	r.cluster.perform(ctx, step{"compare the members with each other", r.verify})
}

// shuffledSteps returns the steps in a random order.
func (r *sizedRun) shuffledSteps() []step {
	steps := []step{
		{"rewrite keys", r.rewrite},
		{"delete keys", r.delete},
		{"renew TTLs", r.renew},
		{"let keys expire", r.expire},
		{"overfill the limited cache", r.evict},
		{"scatter small keys", r.scatter},
		{"clear a database", r.clear},
		{"back up and restore", r.restore},
		{"compact a node", r.compact},
		{"restart a node", r.restart},
		{"replace a node", r.replaceNode},
	}
	shuffle(r.random, steps)
	// Re-encryption is throttled, and takes as long as most other steps together. So it starts in the first half of the
	// run, and continues during the later steps.
	return slices.Insert(steps, r.random.IntN(len(steps)/2), step{"add a key ring", r.addRing})
}

func (r *sizedRun) fill(ctx context.Context) error {
	if err := r.cluster.bootstrap(ctx); err != nil {
		return err
	}
	r.client.addresses = r.cluster.redisAddresses(nil)
	limits := [][]string{
		{"limit", strconv.Itoa(r.objects.number), "-allow-flush"},
		{"limit", strconv.Itoa(r.cache.number), "-max-bytes", strconv.Itoa(cacheLimitBytes)},
	}
	for _, command := range limits {
		if err := r.cluster.administer(ctx, r.anyMember(), command...); err != nil {
			return err
		}
	}
	if err := r.client.write(ctx, r.setAll(r.logins.keys), r.setFields(r.hash.keys)); err != nil {
		return err
	}
	if err := r.client.write(ctx, r.addPages(minStoredBytes)); err != nil {
		return err
	}
	for _, key := range r.allKeys() {
		key.changed = false // compareAllKeys compares these keys.
	}
	return nil
}

// compareAndRefill compares the keys that the previous step has changed, and makes up for the data that it has removed.
func (r *sizedRun) compareAndRefill(ctx context.Context) error {
	if err := r.compare(ctx, r.client, r.changedKeys()); err != nil {
		return err
	}
	return r.client.write(ctx, r.addPages(minStoredBytes))
}

// compareAllKeys reads each key from one of the members, and compares it with the model.
func (r *sizedRun) compareAllKeys(ctx context.Context) error {
	return r.compare(ctx, r.client, r.allKeys())
}

// verify checks that all members' state files are intact, and have the same data.
func (r *sizedRun) verify(ctx context.Context) error {
	return r.cluster.administer(ctx, r.anyMember(), "verify")
}

func (r *sizedRun) anyMember() *sizedNode {
	return r.cluster.members[r.random.IntN(len(r.cluster.members))]
}
