package eviction

// A Pool is one limit, on records or on bytes, and the usage of the databases that share it. A database's own limit is
// a pool of one database. The rules are:
//
//  1. Above the limit, the largest database loses an evictable record. A database whose evictable records take at most
//     a tenth of the limit is ranked by those alone, so the locks of a long queue stay. Test: TestQueueIsNeverEvicted.
//  2. Evictable records may always use a tenth of the limit, even if the total then exceeds the limit. So spared
//     records never lock out logins. Test: TestQueueIsNeverEvicted.
//  3. Spared records grow into free space, and at the expense of a database that is at least as large. Otherwise their
//     growth is refused. Two margins above the limit let consumers work off a queue, and let others keep writing.
//     Test: TestQueueGrowsToItsShare.
//  4. Spared records are evicted in one case, which keeps a cache of hashes working. If a database has the pool to
//     itself, has no Queues, and exceeds the limit with its Objects alone, new Objects replace idle ones (recycling).
//     Tests: TestCacheOfHashesKeepsWorking, TestQueueIsNeverEvicted.
//  5. A write is refused if rule 1 would evict the very records that it stores. Test: TestLargeWriteIsKeptOrRefused.
//  6. A database gives way to the spared records of other databases only up to half of the limit. So a queue that has
//     filled the store leaves half of the limit to the logins in another database.
//     Test: TestQueueLeavesHalfToOtherDatabases.
//
// The total is therefore at most 1.6 times the limit: 1.1 for spared records with their margin, and half for the rest.
type Pool struct {
	Limit int64
	// Sessions and Kept are the usage of TLS sessions and of kept databases, as far as it counts towards Limit.
	Sessions, Kept int64
	Databases      []Usage // Databases lists the databases that are not kept.
}

// A Usage is what one database uses of a Pool.
type Usage struct {
	Spared, Evictable int64
	Recyclable        bool // Recyclable is true if the database has Objects and no Queues.
	// Write describes the write that [Pool.Admits] is to judge. The other fields already include its effects.
	Write Write
}

// A Write is the effect of one atomic write on the Usage of one database.
type Write struct {
	Growth, SparedGrowth int64 // the net growth of the database, and of its spared records
	Spared, Evictable    int64 // the whole size of the records that the write stores
	Consumes             bool  // whether the write takes elements from a collection
}

// These parts of a pool's limit are given as divisors.
const (
	evictableShare = 10 // the part that evictable records may always use
	// consumerMargin is by how much spared and kept records may exceed the limit, for a write that takes elements from
	// a collection. A worker adds data for each job, such as a stream's pending entry.
	consumerMargin = 10
	// neighborMargin is the same margin for kept databases, and for databases whose spared records take no more than
	// smallShare. Many logins are hashes that get their TTL with a second command.
	neighborMargin = 20
	smallShare     = 100
)

// totals returns the usage of the records that cannot be evicted, and of the evictable records.
func (p *Pool) totals() (fixed, evictable int64) {
	fixed = p.Kept
	for i := range p.Databases {
		fixed += p.Databases[i].Spared
		evictable += p.Databases[i].Evictable
	}
	return fixed, evictable
}

// room returns how much the evictable records may use, given the usage of the records that cannot be evicted.
func (p *Pool) room(fixed int64) int64 { return max(p.Limit-p.Sessions-fixed, p.Limit/evictableShare) }

// rank returns the size by which a database is compared with the others (rule 1).
func (p *Pool) rank(spared, evictable int64) int64 {
	if evictable > p.Limit/evictableShare {
		return spared + evictable
	}
	return evictable
}

// largest returns the index and the rank of the database that gives way.
func (p *Pool) largest() (db int, rank int64) {
	for i := range p.Databases {
		if r := p.rank(p.Databases[i].Spared, p.Databases[i].Evictable); r > rank {
			db, rank = i, r
		}
	}
	return db, rank
}

// recycles reports whether rule 4 applies to the database u once its Objects exceed the limit.
func (p *Pool) recycles(u *Usage) bool {
	fixed, evictable := p.totals()
	return u.Recyclable && u.Spared+u.Evictable == fixed+evictable
}

// Allows reports whether the limit justifies the eviction of a record of group g from the database with index db.
func (p *Pool) Allows(db int, g Group) bool {
	if g == Objects {
		return p.Databases[db].Spared > p.Limit && p.recycles(&p.Databases[db])
	}
	return g.Evictable() && p.HasSurplus()
}

// HasSurplus reports whether the evictable records exceed their room.
func (p *Pool) HasSurplus() bool {
	fixed, evictable := p.totals()
	return evictable > p.room(fixed)
}

// withinHalf reports whether rule 6 protects the database with index db: all usage except the spared records of other
// databases fits in half of the limit.
func (p *Pool) withinHalf(db int) bool {
	_, evictable := p.totals()
	return p.Sessions+p.Kept+p.Databases[db].Spared+evictable <= p.Limit/2
}

// Victim returns the index of the database that must lose a record, and whether that record must be one of its Objects.
// ok is false if nothing must be evicted.
func (p *Pool) Victim() (db int, recycle, ok bool) {
	db, _ = p.largest()
	if p.Allows(db, timed) && !p.withinHalf(db) {
		return db, false, true
	}
	for db := range p.Databases {
		if p.Allows(db, Objects) {
			return db, true, true
		}
	}
	return 0, false, false
}

// Admits reports whether a write may be applied. The field Write of each database describes the write, and kept
// describes its effect on the kept databases.
func (p *Pool) Admits(kept Write) bool {
	fixed, evictable := p.totals()
	if p.Sessions+fixed+evictable <= p.Limit {
		return true
	}
	if kept.Growth > 0 && !p.withinMargin(fixed, kept.Consumes) {
		return false
	}
	for i := range p.Databases {
		u := &p.Databases[i]
		if u.Write.SparedGrowth > 0 && !p.admitsSpared(u) {
			return false
		}
		addsEvictable := u.Write.Growth > 0 && u.Write.Evictable > 0
		if addsEvictable && p.needed(u) > p.room(fixed) { // rule 5
			return false
		}
	}
	return true
}

// withinMargin reports whether fixed, the usage that cannot be evicted, is within the margin for a consumer's write or
// for a neighbor's write.
func (p *Pool) withinMargin(fixed int64, consumes bool) bool {
	if consumes {
		return fixed-p.Limit <= p.Limit/consumerMargin
	}
	return fixed-p.Limit <= p.Limit/neighborMargin
}

// admitsSpared reports whether the spared records of u may grow although the limit is exceeded (rules 3 and 4).
func (p *Pool) admitsSpared(u *Usage) bool {
	fixed, _ := p.totals()
	_, largestRank := p.largest()
	largerGivesWay := largestRank >= u.Spared
	evictionMakesRoom := p.Sessions+fixed+p.room(fixed) <= p.Limit
	if largerGivesWay && evictionMakesRoom {
		return true
	}
	if p.recycles(u) && u.Write.Spared <= p.Limit {
		return true
	}
	consumes := u.Write.Consumes || u.Write.Growth <= 0 // Removing a TTL adds no data.
	mayUseMargin := consumes || u.Spared <= p.Limit/smallShare
	return mayUseMargin && p.withinMargin(fixed, consumes)
}

// needed returns how much evictable data is left when eviction reaches the records that the write stores in u.
func (p *Pool) needed(u *Usage) int64 {
	total, rank := u.Write.Evictable, p.rank(u.Spared, u.Write.Evictable)
	for i := range p.Databases {
		if other := &p.Databases[i]; other != u {
			stays := max(min(rank, p.Limit/evictableShare), rank-other.Spared, other.Write.Evictable)
			total += min(stays, other.Evictable)
		}
	}
	return total
}
