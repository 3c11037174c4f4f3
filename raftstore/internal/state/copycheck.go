package state

import (
	"errors"

	"go.etcd.io/bbolt"
)

// A compaction and a backup give their output a checksum of its own, which would conceal items that they have missed.
// So each compares the keys that it has copied with those of the state file, by the sums of their itemTerm (see
// sum.go). A sum is also a count. The invariants are:
//
//  1. The machine sums the keys of its file when it loads the file, and adds the changes of each flush.
//  2. A compaction sums the keys that it stores in its copy and deletes from it. The copy omits retired generations, so
//     both sums are kept per generation.
//  3. A compaction compares the sums while no flush can run. That reads no item, so the final pause does not grow.
//  4. A backup compares the keys that it has visited with those that checkFile has found in the same transaction. The
//     machine's index cannot serve for that, because it is ahead of the file. Test: TestBackupWithMissingKeysFails.
//
// Tests of 1 to 3: TestCopyWithOtherKeysIsRefused, TestCompactWhileApplying.

var (
	errCopyDiffers   = errors.New("the copy has other keys than the file, which stays in use; please report this bug")
	errBackupDiffers = errors.New("the backup has not read every key of the state file; repeat the backup")
)

// generationSums holds the sum of itemTerm for each generation that has items in a file, or one transaction's changes
// to those sums. It is not stored.
type generationSums map[uint64]fileSum

// add adds term to the sum of the generation of the item with the given key.
func (s generationSums) add(key []byte, term fileSum) {
	if len(key) == keySize { // Any other key is damaged, which the check of the file reports.
		_, seq := splitKey(key)
		s[generationOf(seq)] += term
	}
}

// merge adds the changes of a transaction to s.
func (s generationSums) merge(changes generationSums) {
	for generation, change := range changes {
		s[generation] += change
		if s[generation] == 0 {
			delete(s, generation)
		}
	}
}

// total returns the sum over all generations.
func (s generationSums) total() (total fileSum) {
	for _, sum := range s {
		total += sum
	}
	return total
}

// checkCopy returns an error unless both files have the same keys, except in retired generations. The caller must hold
// flushMu.
func (c *compaction) checkCopy() error {
	var inUse generations
	err := c.view(func(tx *bbolt.Tx) (err error) {
		inUse, err = generationsIn(tx.Bucket(metaBucket))
		return err
	})
	if err != nil {
		return err
	}
	c.m.mu.RLock()
	defer c.m.mu.RUnlock()
	if c.m.err != nil { // A failed flush may have changed the file, but not its sums.
		return c.m.err
	}
	for s := range inUse.each {
		if c.generationSums[s.generation] != c.m.c.generationSums[s.generation] {
			return errCopyDiffers
		}
	}
	return nil
}
