package wire

// A write normally gives a TTL, which the store adds to its own clock when it applies the write. The resulting expiry
// time is late by the duration of the write. A wide CHANGE can also give the exact expiry time; see the field
// ExactExpiry of [Record]. The store uses that time only if it is close to the result of the TTL. So a writer whose
// clock is wrong still gets the lifetime that it intended.
//
// A store cannot tell a write that was delayed from the write of a client whose clock is slow. So the first proxy or
// node that knows the store's time compares the two times as soon as the write arrives. It then sets the field
// FixedExpiry, which tells the store to keep the expiry time however late the write is applied.

const (
	// maxExpiryDelay is how many milliseconds an exact expiry time may be later than the result of the TTL. It must
	// stay below the margin with which raftstore chooses the encryption key for a TTL.
	maxExpiryDelay = 1000
	// maxExpiryAdvance is how many milliseconds an exact expiry time may be earlier than the result of the TTL.
	maxExpiryAdvance = 5000
)

// HasExactExpiry reports whether a write of r asks for the expiry time r.ExpiresAt.
func (r *Record) HasExactExpiry() bool { return r.ExactExpiry && r.Timeout > 0 && !r.KeepExpiry }

// Expiry returns when r expires if it is stored at the time now, and whether that is the exact time that r asked for.
// Both times are in Unix milliseconds. The result is always after now, and is meaningless if r.Timeout is 0.
func (r *Record) Expiry(now int64) (expiry int64, exact bool) {
	expiry = now + r.Timeout.Milliseconds()
	isTooEarly := !r.FixedExpiry && r.ExpiresAt < expiry-maxExpiryAdvance
	isTooLate := r.ExpiresAt > expiry+maxExpiryDelay
	if r.HasExactExpiry() && !isTooEarly && !isTooLate {
		return max(r.ExpiresAt, now+1), r.ExpiresAt > now
	}
	return expiry, false
}
