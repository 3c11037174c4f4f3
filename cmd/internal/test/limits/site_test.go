package limits

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

const (
	minPageBytes = 3_000
	maxPageBytes = 1_000_000
	// cacheLimitBytes is the limit of the only database that may evict keys.
	cacheLimitBytes = 16 << 20
	// hashKey is the key of the large collection.
	hashKey = "products"
	// The logins' TTL differs from the TTL of all other keys, so that each kind fills its own part of the state file,
	// which is ordered by expiry time. No key reaches either TTL during the test.
	loginTTL = 6 * time.Hour
	pageTTL  = 24 * time.Hour
)

// A database is the model of one Redis database.
type database struct {
	number int
	// keys lists every key that the test may ever write. If isHash is true, they are the fields of the key hashKey.
	keys   []*modelKey
	isHash bool
	// limited is true if the database has the limit cacheLimitBytes, so that any of its keys may have been evicted.
	limited          bool
	minSize, maxSize int             // The sizes of the values have a log-uniform distribution in this range.
	ttls             []time.Duration // Each write chooses one of these TTLs.
}

// withKeys gives db count keys, whose names start with prefix, and returns db.
func (db *database) withKeys(prefix string, count int) *database {
	for i := range count {
		db.keys = append(db.keys, newModelKey(db, fmt.Sprintf("%s:%026d", prefix, i)))
	}
	return db
}

// A site generates the writes of a web site, and holds the model of its data. Its choices depend only on the seed. It
// is not safe for concurrent use.
type site struct {
	random *rand.Rand
	text   string // Every value is a part of this random text, so that the model need not store values.

	logins, pages, objects, cache, hash *database
}

func newSite(random *rand.Rand) *site {
	text := make([]byte, 2*maxPageBytes)
	for i := range text {
		text[i] = byte('a' + random.IntN(26))
	}
	long, short, both := []time.Duration{pageTTL}, []time.Duration{loginTTL}, []time.Duration{loginTTL, pageTTL}
	logins := &database{number: 0, minSize: 1000, maxSize: 2500, ttls: short}
	pages := &database{number: 1, minSize: minPageBytes, maxSize: maxPageBytes, ttls: long}
	objects := &database{number: 2, minSize: 20, maxSize: 200, ttls: both}
	cache := &database{number: 3, minSize: minPageBytes, maxSize: maxPageBytes, ttls: long, limited: true}
	hash := &database{number: 4, minSize: 50, maxSize: 200, isHash: true}
	// More keys would make the test much longer, because a cluster re-encrypts at most 640 records per second.
	return &site{
		random:  random,
		text:    string(text),
		logins:  logins.withKeys("PHPREDIS_SESSION", 10_000),
		pages:   pages.withKeys("page", 4_000),
		objects: objects.withKeys("object", 6_000),
		cache:   cache.withKeys("fragment", 300),
		hash:    hash.withKeys("product", 30_000),
	}
}

func (s *site) databases() []*database {
	return []*database{s.logins, s.pages, s.objects, s.cache, s.hash}
}

func (s *site) allKeys() (all []*modelKey) {
	for _, db := range s.databases() {
		all = append(all, db.keys...)
	}
	return all
}

func (s *site) value(c content) string { return s.text[c.offset : c.offset+c.size] }

// storedBytes returns the expected size of the values that cannot be evicted.
func (s *site) storedBytes() (sum int) {
	for _, key := range s.allKeys() {
		if !key.db.limited {
			sum += key.expected().size
		}
	}
	return sum
}

// pick returns up to count existing keys of db, in random order.
func (s *site) pick(db *database, count int) []*modelKey {
	keys := slices.DeleteFunc(slices.Clone(db.keys), func(k *modelKey) bool { return !k.expected().exists() })
	shuffle(s.random, keys)
	return keys[:min(count, len(keys))]
}

// missing returns the keys of db that do not exist.
func (db *database) missing() []*modelKey {
	return slices.DeleteFunc(slices.Clone(db.keys), func(k *modelKey) bool { return k.expected().exists() })
}

func shuffle[T any](random *rand.Rand, list []T) {
	random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

// A write is an idempotent Redis command, with its effect on the model.
type write struct {
	db      *database
	command []string
	effects map[*modelKey]effect
	// movedBytes is the size of the value that a new TTL moves within the state file.
	movedBytes int
}

func writeKey(key *modelKey, e effect, command ...string) write {
	return write{db: key.db, command: command, effects: map[*modelKey]effect{key: e}}
}

// newContent returns a random value for a key of db, without an expiry time.
func (s *site) newContent(db *database) content {
	ratio := float64(db.maxSize) / float64(db.minSize)
	size := float64(db.minSize) * math.Pow(ratio, s.random.Float64())
	return content{offset: s.random.IntN(maxPageBytes), size: int(size)}
}

// newExpiry returns an expiry time for a key of db. Half of the keys get equal TTLs, and so lie in the state file in
// about the order of their writes. The other half get randomized TTLs, which scatter them.
func (s *site) newExpiry(db *database) int64 {
	ttl := db.ttls[s.random.IntN(len(db.ttls))]
	if s.random.IntN(2) == 0 {
		ttl += time.Duration(s.random.Int64N(int64(time.Hour)))
	}
	return time.Now().Add(ttl).UnixMilli()
}

// set returns a write that gives key the value of c, and a new TTL.
func (s *site) set(key *modelKey, c content) write {
	c.expiry = s.newExpiry(key.db)
	return writeKey(key, becomes(c), "SET", key.name, s.value(c), "PXAT", strconv.FormatInt(c.expiry, 10))
}

// setAll returns writes that give keys new values and TTLs.
func (s *site) setAll(keys ...[]*modelKey) (writes []write) {
	for _, key := range slices.Concat(keys...) {
		writes = append(writes, s.set(key, s.newContent(key.db)))
	}
	return writes
}

// deleteAll returns writes that delete keys.
func deleteAll(keys ...[]*modelKey) (writes []write) {
	for _, key := range slices.Concat(keys...) {
		writes = append(writes, writeKey(key, becomes(content{}), "DEL", key.name))
	}
	return writes
}

// renewAll returns writes that give keys new TTLs.
func (s *site) renewAll(keys ...[]*modelKey) (writes []write) {
	for _, key := range slices.Concat(keys...) {
		expiry := s.newExpiry(key.db)
		w := writeKey(key, expiresAt(expiry), "PEXPIREAT", key.name, strconv.FormatInt(expiry, 10))
		w.movedBytes = key.expected().size
		writes = append(writes, w)
	}
	return writes
}

// expireAll returns writes that make keys expire at the given time. The model treats the keys as deleted at once.
func expireAll(at time.Time, keys []*modelKey) (writes []write) {
	expiry := strconv.FormatInt(at.UnixMilli(), 10)
	for _, key := range keys {
		writes = append(writes, writeKey(key, becomes(content{}), "PEXPIREAT", key.name, expiry))
	}
	return writes
}

// flush returns a write that clears db.
func flush(db *database) write {
	w := write{db: db, command: []string{"FLUSHDB"}, effects: map[*modelKey]effect{}}
	for _, key := range db.keys {
		w.effects[key] = becomes(content{})
	}
	return w
}

// fieldsPerCommand is small enough for a command on the hash to be one atomic commit.
const fieldsPerCommand = 500

// setFields returns writes that give fields of the hash new values.
func (s *site) setFields(fields []*modelKey) (writes []write) {
	for part := range slices.Chunk(fields, fieldsPerCommand) {
		w := write{db: s.hash, command: []string{"HSET", hashKey}, effects: map[*modelKey]effect{}}
		for _, field := range part {
			c := s.newContent(s.hash)
			w.command = append(w.command, field.name, s.value(c))
			w.effects[field] = becomes(c)
		}
		writes = append(writes, w)
	}
	return writes
}

// deleteFields returns writes that delete fields of the hash.
func (s *site) deleteFields(fields []*modelKey) (writes []write) {
	for part := range slices.Chunk(fields, fieldsPerCommand) {
		w := write{db: s.hash, command: []string{"HDEL", hashKey}, effects: map[*modelKey]effect{}}
		for _, field := range part {
			w.command = append(w.command, field.name)
			w.effects[field] = becomes(content{})
		}
		writes = append(writes, w)
	}
	return writes
}

// addPages returns writes that add pages until the site stores at least minBytes. Each page comes with a small object.
func (s *site) addPages(minBytes int) (writes []write) {
	pages, objects := s.pages.missing(), s.objects.missing()
	for i, stored := 0, s.storedBytes(); stored < minBytes; i++ {
		c := s.newContent(s.pages)
		stored += c.size
		writes = append(writes, s.set(pages[i], c))
		if i < len(objects) {
			writes = append(writes, s.set(objects[i], s.newContent(s.objects)))
		}
	}
	return writes
}
