package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	version    = 1
	headerSize = 1 + 8 + 8
	nonceSize  = 12
	tagSize    = 16

	// Overhead is the number of bytes that Seal adds to the data.
	Overhead = headerSize + nonceSize + tagSize
)

// Forever is the expiry time to pass to Seal for data that must stay readable indefinitely. Such data is encrypted with
// a key that is never destroyed. A new key is derived each day, so that no single key encrypts too many messages.
const Forever = 1<<64 - 1

// longLivedFlag marks a ciphertext whose key is never destroyed (see Forever). It is the top bit of the header field
// that normally holds the key's expiry time. The other bits then hold the day of encryption, counted from 1970.
const longLivedFlag = 1 << 63

const day = uint64(24 * time.Hour / time.Millisecond)

// maxEnd is the latest valid end time of an epoch (the period covered by one encryption key), in Unix milliseconds. It
// is far beyond any real time, yet small enough that sums cannot overflow.
const maxEnd = 1 << 53

// maxAhead is the longest remaining lifetime for which an expiring encryption key is derived. It exceeds the longest
// session TTL, which is a week.
const maxAhead = 8 * 24 * time.Hour

// maxSteps is the maximum number of epochs (key periods) that one call of [Keys.Advance] may skip. A larger jump in
// time is an error.
const maxSteps = 10 * 366 * 24 * 60 // ten years of one-minute epochs, the shortest allowed

// These errors are returned by Open, Seal and Covers.
var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the seal keys are closed")
	// ErrNoKey is returned for data that was encrypted with a key ring that is not in the key file.
	ErrNoKey = errors.New("data was sealed with a key ring that is not in the key file")
	// ErrForgotten is returned for data whose encryption key has expired and been destroyed.
	ErrForgotten = errors.New("data was sealed with a key that has expired and been destroyed")
	// ErrDamaged is returned for data that fails authentication, because it was modified or belongs to another ID.
	ErrDamaged = errors.New("sealed data failed authentication")
	// ErrFormat is returned for input that is not in the format that Seal produces.
	ErrFormat = errors.New("invalid or unsupported sealed data")
)

// Keys encrypts and decrypts data with the key rings of one key file. It is safe for concurrent use.
type Keys struct {
	// path may be a symlink. It is followed at every reload, because tools such as Kubernetes change the link's target.
	path     string
	readOnly bool // see ReadOnly

	// fileMu is held while the key file is read or written, and guards the next four fields.
	fileMu  sync.Mutex
	owner   Owner
	listing listing
	dropped []*ringKeys // dropped holds the rings that have left the key file, until they are erased; see reload.go.
	stale   bool        // stale is true if the key file still holds expired keys that were destroyed in memory.

	mu     sync.RWMutex
	rings  []*ringKeys // rings is ordered from oldest to newest. Changing it requires both mutexes.
	active RingID      // ring used for encryption
	now    uint64      // now is the time passed to the most recent Advance call, in Unix milliseconds.

	wallClock func() time.Time // wallClock may be nil; see SetClock.
}

// ringKeys is a key ring together with caches of the keys derived from it.
type ringKeys struct {
	*ring
	droppedAt time.Time // droppedAt is when the ring was added to Keys.dropped.

	mu      sync.RWMutex
	ciphers map[uint64]cipher.AEAD // ciphers caches the ring's ciphers by epoch number.
	// checkpoints caches the chain keys of some future epochs, so that deriving a distant key takes fewer steps.
	checkpoints map[uint64]key
}

const (
	// maxCiphers is the maximum number of ciphers cached per key ring.
	maxCiphers = 1 << 14
	// checkpointInterval speeds up deriving the key for a distant expiry time. Each key is derived from the previous
	// one, so a key ring caches every checkpointInterval-th intermediate result.
	checkpointInterval = 64
)

func newRingKeys(r *ring) *ringKeys {
	return &ringKeys{ring: r, ciphers: make(map[uint64]cipher.AEAD), checkpoints: make(map[uint64]key)}
}

// Open loads the key file at path. It also rewrites the file, so that a file that cannot be replaced is detected at
// startup. The exception is a read-only key file; see [Keys.ReadOnly].
func Open(path string) (*Keys, error) {
	fi, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	k := &Keys{path: path, readOnly: isReadOnly(fi)}
	if err := k.Reload(); err != nil {
		return nil, err
	}
	return k, nil
}

// SetClock makes the current keys usable even if the key file is old, and [Keys.Advance] has not caught up yet. The
// clock never causes a key to be erased, so it may be wrong.
//
// SetClock also derives the current keys, because a request should not wait for years of epochs.
func (k *Keys) SetClock(wallClock func() time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.wallClock = wallClock
	for _, r := range k.rings {
		chain := r.chainAt(k.epochByClock(r))
		clear(chain[:])
	}
}

// epochByClock returns the current epoch of r according to the wall clock. It returns the ring's own epoch if that is
// later, or if the clock is missing or implausible. The caller must hold k.mu.
func (k *Keys) epochByClock(r *ringKeys) uint64 {
	if k.wallClock == nil {
		return r.epoch
	}
	now := uint64(max(0, k.wallClock().UnixMilli()))
	if r.check(now) != nil {
		return r.epoch
	}
	return max(r.epoch, now/r.length)
}

// ReadOnly reports whether the key file belongs to root while this process does not, as a Kubernetes Secret does. Such
// a file is never rewritten. Expired keys are then destroyed only in memory, and can be derived again from the file.
func (k *Keys) ReadOnly() bool { return k.readOnly }

// ring returns the key ring with the given ID, or nil. The caller must hold k.mu.
func (k *Keys) ring(id RingID) *ringKeys { return findRing(k.rings, id) }

func findRing(rings []*ringKeys, id RingID) *ringKeys {
	for _, r := range rings {
		if r.id == id {
			return r
		}
	}
	return nil
}

// Use selects the key ring id for encryption. A newly added ring is not used until it is selected. After Open, or when
// the selected ring is dropped, the newest ring is selected automatically.
func (k *Keys) Use(id RingID) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ring(id) == nil {
		return ErrNoKey
	}
	k.active = id
	return nil
}

// Sealing returns the ID of the key ring that is used for encryption.
func (k *Keys) Sealing() RingID {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.active
}

// Schedule returns the ID of the key ring that Seal uses, and the length of that ring's epochs.
func (k *Keys) Schedule() (id RingID, epoch time.Duration, err error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	r := k.ring(k.active)
	if r == nil {
		return id, 0, ErrClosed
	}
	return r.id, time.Duration(r.length) * time.Millisecond, nil
}

// forget advances the ring to epoch and discards the keys of earlier epochs. The caller must hold Keys.mu for writing.
func (r *ringKeys) forget(epoch uint64) {
	if epoch <= r.epoch {
		return
	}
	r.chain = r.chainAt(epoch)
	r.epoch = epoch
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

// currentRings returns the key rings that are in memory. The caller must hold k.fileMu, which keeps them from changing.
func (k *Keys) currentRings() (rings []*ring) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, r := range k.rings {
		rings = append(rings, r.ring)
	}
	return rings
}

// Exposed returns an error that explains why the keys might be written to swap or a core dump, or nil if they are
// protected.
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

// Rings returns the non-secret descriptions of the key rings, oldest first.
func (k *Keys) Rings() (infos []RingInfo) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, r := range k.rings {
		infos = append(infos, r.info())
	}
	return infos
}

// check returns an error if the time now, in Unix milliseconds, is implausibly far beyond the period of the ring's
// current key.
func (r *ring) check(now uint64) error {
	if epoch := now / r.length; epoch > r.epoch && epoch-r.epoch > maxSteps {
		return fmt.Errorf("the Raft log's time is %s, more than ten years after the seal key's epoch; "+
			"a node's clock is or was wrong",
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

// Advance destroys the keys that have expired by the time now, which is the Raft log's time in Unix milliseconds. If
// any have expired, it also rewrites the key file before it returns.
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
	for _, r := range k.ringsInMemory() {
		before := r.epoch
		r.forget(now / r.length)
		moved = moved || r.epoch != before
	}
	return moved, nil
}

// Due reports whether an encryption key expires between the two given times, in Unix milliseconds.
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

// Seal encrypts data and appends the result to dst. The same namespace and id must be passed to Keys.Open to decrypt
// it. expiry is the latest time at which the data may expire, in Unix milliseconds, or Forever.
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
	a, err := k.cipherOf(r, end)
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
	aad := additionalData(extra, dst[start:start+headerSize], namespace, id)
	return a.Seal(dst, dst[start+headerSize:], data, aad), nil
}

// maxAAD is the size of a buffer for GCM's additional authenticated data: the header, the namespace and an ID. Only
// the rare longer key needs an allocation.
const maxAAD = headerSize + 1 + 256

// aadPool holds buffers for GCM's additional authenticated data, to avoid a heap allocation per call.
var aadPool = sync.Pool{New: func() any { return new([maxAAD]byte) }}

// additionalData builds GCM's additional authenticated data in buf from header, namespace and id.
func additionalData(buf *[maxAAD]byte, header []byte, namespace byte, id []byte) []byte {
	b := append(buf[:0], header...)
	return append(append(b, namespace), id...)
}

// cipherOf returns the cipher that decrypts a ciphertext. The argument end is the field of the ciphertext's header that
// selects the key: normally the time at which that key expires. The caller must hold k.mu for reading.
func (k *Keys) cipherOf(r *ringKeys, end uint64) (cipher.AEAD, error) {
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
	return k.cipher(r, end/r.length-1)
}

// cipher returns the cipher of r for the given epoch. The caller must hold k.mu for reading.
func (k *Keys) cipher(r *ringKeys, epoch uint64) (cipher.AEAD, error) {
	maxEpochsAhead := uint64(maxAhead/time.Millisecond)/r.length + 1
	switch {
	case epoch < r.epoch:
		return nil, ErrForgotten
	case epoch > r.epoch+maxEpochsAhead && epoch > k.epochByClock(r)+maxEpochsAhead: // The clock is rarely read.
		return nil, fmt.Errorf("%w: its epoch is at least %v in the future", ErrFormat, maxAhead)
	}
	return r.cached(epoch, func() key {
		chain := r.chainAt(epoch)
		defer clear(chain[:])
		return derive(chain[:], "seal", r.id)
	}), nil
}

// cached returns the cipher that is cached under the given number. On a miss, it creates the cipher from the key that
// the callback returns, and caches it.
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

// chainAt derives the chain key for the given epoch (key period), which must not be in the past. An epoch's encryption
// key is derived from its chain key. The caller must hold r.mu, or Keys.mu for writing.
func (r *ringKeys) chainAt(epoch uint64) key {
	at, chain := r.epoch, r.chain
	if mark := epoch / checkpointInterval * checkpointInterval; mark > at {
		// Start from the nearest cached intermediate key that is not past the wanted epoch.
		for m := mark; m > at; m -= checkpointInterval {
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

// Open authenticates and decrypts sealed, and appends the plaintext to dst. namespace and id must be those given to
// Seal.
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
	a, err := k.cipherOf(r, end)
	if err != nil {
		return dst, err
	}
	extra := aadPool.Get().(*[maxAAD]byte)
	defer aadPool.Put(extra)
	body := sealed[headerSize:]
	aad := additionalData(extra, sealed[:headerSize], namespace, id)
	out, err := a.Open(dst, body[:nonceSize], body[nonceSize:], aad)
	if err != nil {
		return dst, ErrDamaged
	}
	return out, nil
}

// RingOf returns the ID of the key ring with which sealed was encrypted.
func RingOf(sealed []byte) (RingID, error) {
	id, _, err := header(sealed)
	return id, err
}

// KeyEnd returns the time, in Unix milliseconds, at which the key that encrypted sealed is destroyed. expires is false
// if the key is never destroyed, or if sealed is malformed.
func KeyEnd(sealed []byte) (end uint64, expires bool) {
	_, end, err := header(sealed)
	return end, err == nil && end != 0 && end&longLivedFlag == 0
}

// Forgotten reports whether k has destroyed the key that encrypted sealed.
func (k *Keys) Forgotten(sealed []byte) bool {
	id, end, err := header(sealed)
	if err != nil || end&longLivedFlag != 0 {
		return false
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	r := k.ring(id)
	return r != nil && end <= r.epoch*r.length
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

// expirySlack is a safety margin in milliseconds. An encryption key may outlive the item that it encrypts by at most
// MaxEpoch plus this margin.
const expirySlack = uint64(5 * time.Minute / time.Millisecond)

// Covers reports whether the key that encrypted the given data will be destroyed after the time expiry, but not much
// later. It reads only the data's header, so it needs no keys. It returns ErrFormat if the header is malformed.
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

// Early reports whether the key ring was created on a machine whose clock was far ahead. The sign is that the ring's
// current key expires more than a day after now (in Unix milliseconds). Such a ring cannot encrypt items that expire
// soon.
func (r RingInfo) Early(now uint64) bool {
	return uint64(r.Until.UnixMilli()) > now+uint64(MaxEpoch/time.Millisecond)+expirySlack
}

// Close erases the keys from memory.
func (k *Keys) Close() {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.ringsInMemory() {
		r.wipe()
	}
	k.rings, k.dropped = nil, nil
}
