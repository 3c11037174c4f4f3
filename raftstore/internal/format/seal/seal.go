package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

const (
	version    = 1
	headerSize = 1 + 8 + 8
	nonceSize  = 12
	tagSize    = 16

	// Overhead is how much longer sealed data are.
	Overhead = headerSize + nonceSize + tagSize
)

// Forever is the expiry for which data are sealed that outlive sessions. Their key follows from what a ring never
// forgets, and from the day on which they were sealed, so that no key seals too much.
const Forever = 1<<64 - 1

// lasting marks, in the place of an epoch's end, the day on which such data were sealed.
const longLivedFlag = 1 << 63

const day = uint64(24 * time.Hour / time.Millisecond)

// maxEnd is the latest end of an epoch, in ms since 1970: far beyond any time, so that sums with it don't overflow.
const maxEnd = 1 << 53

// maxAhead bounds how far in the future an epoch may be whose key is derived: sessions live for a week at most.
const maxAhead = 8 * 24 * time.Hour

// maxSteps bounds how far [Keys.Advance] moves a chain at once.
const maxSteps = 10 * 366 * 24 * 60 // ten years of the shortest epochs

// Errors of Open, Seal and Covers.
var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the keys are closed")
	// ErrNoKey is returned for data that were sealed with a ring that is not in the key file.
	ErrNoKey = errors.New("sealed with another ring of keys")
	// ErrForgotten is returned for data whose epoch is over.
	ErrForgotten = errors.New("sealed under a key that is not kept any more, since its time is over")
	// ErrDamaged is returned for data that are not as they were sealed, or not for that id.
	ErrDamaged = errors.New("sealed data are not as they were sealed")
	// ErrFormat is returned for what is no sealed data.
	ErrFormat = errors.New("not sealed data that this program can read")
)

// Keys seal and open data. Any number of goroutines may use them.
type Keys struct {
	path string

	fileMu sync.Mutex // held while the file is read or written
	mu     sync.RWMutex
	rings  []*ringKeys // the newest is the last
	active RingID      // which of them seals
	now    uint64      // the log's time of the last Advance, ms
	stale  bool        // the file has keys that memory has not any more; with file
}

// ringKeys are a ring with what follows from its keys and is in use.
type ringKeys struct {
	*ring
	mu          sync.RWMutex
	ciphers     map[uint64]cipher.AEAD // by epoch
	checkpoints map[uint64]key         // chain keys of some epochs to come, from which others are derived
}

const (
	// maxCiphers bounds the ciphers that a ring keeps.
	maxCiphers = 1 << 14
	// checkpointInterval is the number of epochs from one mark to the next.
	checkpointInterval = 64
)

func newRingKeys(r *ring) *ringKeys {
	return &ringKeys{ring: r, ciphers: make(map[uint64]cipher.AEAD), checkpoints: make(map[uint64]key)}
}

// Open reads a key file. It writes the file anew, so that one that can't be replaced is found at the start.
func Open(path string) (*Keys, error) {
	real, err := filepath.EvalSymlinks(path) // what a link leads to is to be replaced, not the link
	if err != nil {
		return nil, err
	}
	k := &Keys{path: real}
	if err := k.Reload(); err != nil {
		return nil, err
	}
	return k, nil
}

// Reload reads the key file again, in which rings may have been added or dropped, or which may be an older copy. The
// file says which rings there are, memory which epochs are over. On a full disk the file stays as it is until there is
// room: see [Keys.Advance].
func (k *Keys) Reload() error {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	err := k.refresh()
	if fsutil.IsDiskFull(err) {
		k.stale = true
		return nil
	}
	return err
}

// refresh takes over the file's rings and writes them as they are now. Called with file held.
func (k *Keys) refresh() error {
	unlock, err := lock(k.path)
	if err != nil {
		return err
	}
	defer unlock()
	rings, err := loadLocked(k.path)
	if err != nil {
		return err
	}
	if err := k.adopt(rings); err != nil {
		return err
	}
	if err := store(k.path, k.currentRings()); err != nil {
		return fmt.Errorf("the seal key can't be replaced, as it has to be in each epoch: %w", err)
	}
	k.stale = false
	return nil
}

// adopt takes over the rings of a file. Those that are known keep what is in use of them.
func (k *Keys) adopt(rings []*ring) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	known := make(map[RingID]*ringKeys)
	for _, r := range k.rings {
		known[r.id] = r
	}
	for _, r := range rings {
		if old := known[r.id]; old != nil && old.root != r.root {
			return fmt.Errorf("the ring %s has other keys than before", r.id)
		}
		if err := r.advance(k.now); err != nil {
			return err
		}
	}
	var list []*ringKeys
	for _, r := range rings {
		old := known[r.id]
		if old == nil {
			list = append(list, newRingKeys(r))
			continue
		}
		delete(known, r.id)
		old.forget(r.epoch)
		r.wipe()
		list = append(list, old)
	}
	for _, r := range known { // which are not in the file any more
		r.wipe()
	}
	if k.rings = list; k.ring(k.active) == nil {
		k.active = list[len(list)-1].id
	}
	return nil
}

// ring finds a ring, nil if it is not there. Called with mu held.
func (k *Keys) ring(id RingID) *ringKeys {
	for _, r := range k.rings {
		if r.id == id {
			return r
		}
	}
	return nil
}

// Use has a ring seal from now on. A ring that was added does not seal before that; at first, and when the ring that
// sealed was dropped, the newest does.
func (k *Keys) Use(id RingID) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ring(id) == nil {
		return ErrNoKey
	}
	k.active = id
	return nil
}

// Sealing is the ring that seals.
func (k *Keys) Sealing() RingID {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.active
}

// forget moves the ring on to an epoch. Called with the Keys' mu held for writing.
func (r *ringKeys) forget(epoch uint64) {
	if epoch <= r.epoch {
		return
	}
	r.step(epoch)
	for e := range r.ciphers {
		if e < epoch {
			delete(r.ciphers, e)
		}
	}
	for e := range r.checkpoints {
		if e < epoch {
			r.checkpoints[e] = key{}
			delete(r.checkpoints, e)
		}
	}
}

// present are the rings as they are now. Called with file held, without which nobody changes them.
func (k *Keys) currentRings() (rings []*ring) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, r := range k.rings {
		rings = append(rings, r.ring)
	}
	return rings
}

// Exposed is why keys may be written to swap or a core dump, nil if the system keeps them from that.
func (k *Keys) Exposed() error {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, r := range k.rings {
		if r.exposed != nil {
			return r.exposed
		}
	}
	return nil
}

// Rings tells what may be told of the rings, the newest last.
func (k *Keys) Rings() (infos []RingInfo) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, r := range k.rings {
		infos = append(infos, r.info())
	}
	return infos
}

// check refuses a time that no clock should show.
func (r *ring) check(now uint64) error {
	if epoch := now / r.length; epoch > r.epoch && epoch-r.epoch > maxSteps {
		return fmt.Errorf("the log's time is %s, more than ten years after the seal key's epoch: a clock is wrong, or "+
			"was",
			time.UnixMilli(int64(min(now, maxEnd))).UTC().Format(time.RFC3339))
	}
	return nil
}

func (r *ring) advance(now uint64) error {
	if err := r.check(now); err != nil {
		return err
	}
	r.step(now / r.length)
	return nil
}

// Advance moves the keys on to the log's time, in ms since 1970, and overwrites those of epochs that are over. It waits
// for the disk when an epoch has ended.
func (k *Keys) Advance(now uint64) error {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	moved, err := k.advance(now)
	if k.stale = k.stale || moved; err != nil || !k.stale {
		return err
	}
	return k.refresh()
}

func (k *Keys) advance(now uint64) (moved bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.rings {
		if err := r.check(now); err != nil {
			return false, err
		}
	}
	k.now = max(k.now, now)
	for _, r := range k.rings {
		before := r.epoch
		r.forget(now / r.length)
		moved = moved || r.epoch != before
	}
	return moved, nil
}

// Due tells whether an epoch ends between two times, in ms since 1970.
func (k *Keys) Due(before, now uint64) bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, r := range k.rings {
		if now/r.length > before/r.length {
			return true
		}
	}
	return false
}

// Seal appends data, sealed, to dst. expiry is when the session expires at the latest, in ms since 1970.
func (k *Keys) Seal(dst []byte, namespace byte, id, data []byte, expiry uint64) ([]byte, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	r := k.ring(k.active)
	if r == nil {
		return dst, ErrClosed
	}
	epoch := max(expiry/r.length, r.epoch)
	end := (epoch + 1) * r.length
	if expiry == Forever {
		end = longLivedFlag | k.now/day
	}
	a, err := r.cipherOf(end)
	if err != nil {
		return dst, err
	}
	start := len(dst)
	dst = append(dst, version)
	dst = append(dst, r.id[:]...)
	dst = binary.BigEndian.AppendUint64(dst, end)
	dst = append(dst, make([]byte, nonceSize)...)
	rand.Read(dst[start+headerSize:])
	extra := aadPool.Get().(*[maxAAD]byte)
	defer aadPool.Put(extra)
	return a.Seal(dst, dst[start+headerSize:], data, additionalData(extra, dst[start:start+headerSize], namespace, id)), nil
}

// maxAAD is the most that is authenticated besides, for the longest id.
const maxAAD = headerSize + 1 + 256

// extras are buffers for what is authenticated besides: they would be on the heap otherwise, one for each call.
var aadPool = sync.Pool{New: func() any { return new([maxAAD]byte) }}

// additional is what GCM authenticates besides: the header, the namespace and the id.
func additionalData(buf *[maxAAD]byte, header []byte, namespace byte, id []byte) []byte {
	b := append(buf[:0], header...)
	return append(append(b, namespace), id...)
}

// cipherOf is the cipher of data whose header has this end. Called with the Keys' mu held for reading.
func (r *ringKeys) cipherOf(end uint64) (cipher.AEAD, error) {
	switch {
	case end&longLivedFlag != 0:
		return r.cached(end, func() key {
			from := binary.BigEndian.AppendUint64(bytes.Clone(r.root[:]), end)
			defer clear(from)
			return derive(from, "lasting", r.id)
		}), nil
	case end%r.length != 0 || end == 0:
		return nil, ErrFormat
	}
	return r.cipher(end/r.length - 1)
}

// cipher is that of an epoch. Called with the Keys' mu held for reading.
func (r *ringKeys) cipher(epoch uint64) (cipher.AEAD, error) {
	switch {
	case epoch < r.epoch:
		return nil, ErrForgotten
	case (epoch-r.epoch)*r.length > uint64(maxAhead/time.Millisecond)+r.length:
		return nil, fmt.Errorf("%w: its epoch is in %v or more", ErrFormat, maxAhead)
	}
	return r.cached(epoch, func() key {
		chain := r.chainAt(epoch)
		defer clear(chain[:])
		return derive(chain[:], "seal", r.id)
	}), nil
}

// cached gives the cipher that is kept under a number, or makes one with the key that derived gives.
func (r *ringKeys) cached(number uint64, derived func() key) cipher.AEAD {
	r.mu.RLock()
	a := r.ciphers[number]
	r.mu.RUnlock()
	if a != nil {
		return a
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	k := derived()
	a = aead(k)
	clear(k[:])
	if len(r.ciphers) >= maxCiphers {
		clear(r.ciphers)
	}
	r.ciphers[number] = a
	return a
}

// chainAt is the chain key of an epoch to come. Called with r.mu held.
func (r *ringKeys) chainAt(epoch uint64) key {
	at, chain := r.epoch, r.chain
	if mark := epoch / checkpointInterval * checkpointInterval; mark > at {
		for m := mark; m > at; m -= checkpointInterval { // the last mark before the epoch that is known
			if k, ok := r.checkpoints[m]; ok {
				at, chain = m, k
				break
			}
			if m < checkpointInterval {
				break
			}
		}
	}
	for ; at < epoch; at++ {
		if at%checkpointInterval == 0 && at > r.epoch {
			r.checkpoints[at] = chain
		}
		chain = derive(chain[:], "chain", r.id)
	}
	return chain
}

// Open appends the data in sealed to dst.
func (k *Keys) Open(dst []byte, namespace byte, id, sealed []byte) ([]byte, error) {
	ringID, end, err := header(sealed)
	if err != nil {
		return dst, err
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	if len(k.rings) == 0 {
		return dst, ErrClosed
	}
	r := k.ring(ringID)
	if r == nil {
		return dst, ErrNoKey
	}
	a, err := r.cipherOf(end)
	if err != nil {
		return dst, err
	}
	extra := aadPool.Get().(*[maxAAD]byte)
	defer aadPool.Put(extra)
	body := sealed[headerSize:]
	out, err := a.Open(dst, body[:nonceSize], body[nonceSize:], additionalData(extra, sealed[:headerSize], namespace, id))
	if err != nil {
		return dst, ErrDamaged
	}
	return out, nil
}

// RingOf is the ring with which data were sealed.
func RingOf(sealed []byte) (RingID, error) {
	id, _, err := header(sealed)
	return id, err
}

func header(sealed []byte) (id RingID, end uint64, err error) {
	if len(sealed) < Overhead || sealed[0] != version {
		return id, 0, ErrFormat
	}
	end = binary.BigEndian.Uint64(sealed[9:])
	if end > maxEnd && end&longLivedFlag == 0 {
		return id, 0, ErrFormat
	}
	return RingID(sealed[1:9]), end, nil
}

// spare is how much later than a session the epoch of its data may end, besides the epoch's length.
const expirySlack = uint64(5 * time.Minute / time.Millisecond)

// Covers tells whether data are sealed under the key of an epoch that is not over when a session expires, nor much
// later. It needs no keys. The error is ErrFormat for what is no sealed data.
func Covers(sealed []byte, expiry uint64) (bool, error) {
	_, end, err := header(sealed)
	if err != nil {
		return false, err
	}
	if expiry == Forever || end&longLivedFlag != 0 {
		return expiry == Forever && end&longLivedFlag != 0, nil
	}
	return expiry < end && end-expiry <= uint64(MaxEpoch/time.Millisecond)+expirySlack, nil
}

// Early tells whether a ring can't seal yet what expires soon after now, since its keys begin a day later: the clock
// was ahead where it was made.
func (r RingInfo) Early(now uint64) bool {
	return uint64(r.Until.UnixMilli()) > now+uint64(MaxEpoch/time.Millisecond)+expirySlack
}

// Close forgets the keys.
func (k *Keys) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.rings {
		r.wipe()
	}
	k.rings = nil
}
