package forward

import (
	"crypto/aes"
	"crypto/cipher"
	"time"
)

// These constants limit a request. Larger work stays with the sender.
const (
	MaxCommands     = 512
	MaxRequestBytes = 256 << 10
	// MaxResultBytes limits the result of one command, and MaxReplyBytes those of all commands. Results go into the
	// Raft log, where a large value would cost more than the saved round trip.
	MaxResultBytes = 8 << 10
	MaxReplyBytes  = 64 << 10
)

// format starts every request. A leader declines other formats. Raise it whenever an encoding changes, or a command
// gets a behavior that the leader of the previous release would not give it.
const format = 1

// A Request asks the leader to execute commands in order and in one commit. It is encoded as format and its fields.
type Request struct {
	Key Key
	// Arrival is when the sender expects the request to arrive, in Unix milliseconds of the cluster's time.
	Arrival uint64
	Timeout time.Duration
	// Waits is true if the sender waits for the outcome through an outage.
	Waits    bool
	Commands [][]byte // Commands are encoded by the front end; see wire/resp/forward.go.
}

// Encode returns the encoding of q.
func (q *Request) Encode() []byte {
	w := make(Writer, 0, 256)
	w.Uint(format)
	w.Bytes(q.Key[:])
	w.Uint(q.Arrival)
	w.Uint(uint64(q.Timeout))
	w.Bool(q.Waits)
	w.List(q.Commands)
	return w
}

// ParseRequest decodes b, and reports whether it is a valid request. The commands alias b.
func ParseRequest(b []byte) (q Request, ok bool) {
	r := NewReader(b)
	if len(b) > MaxRequestBytes || r.Uint() != format || copy(q.Key[:], r.Bytes()) != len(q.Key) {
		return q, false
	}
	q.Arrival = r.Uint()
	q.Timeout = time.Duration(r.Uint())
	q.Waits = r.Bool()
	q.Commands = r.List(MaxCommands)
	return q, r.Done() && len(q.Commands) > 0
}

// An Outcome says what has become of a request. Only Executed and Stored mean that it may have had an effect.
type Outcome uint8

const (
	Executed     Outcome = iota // The leader has executed the commands, or the first few of them.
	Stored                      // SETTLE has found the reply, which is still encrypted.
	Canceled                    // SETTLE has canceled the request.
	Declined                    // The sender must execute the commands.
	Denied                      // The access rules forbid the request's only command.
	Late                        // The request has arrived too long after Request.Arrival.
	NeedsScripts                // The leader does not know a script. A new request may bring its source.
)

// A Response is the answer to EXECUTE or SETTLE. It is encoded as its fields.
type Response struct {
	Outcome Outcome
	Arrival uint64        // when the request arrived, as in a Request; 0 after SETTLE
	Version uint64        // the result of the commit, if there was one
	Cause   int           // the index of the command for which the request was declined
	Spent   time.Duration // the leader's run time for a request that it has declined
	Reply   []byte        // see keyspace/reply.go
}

// Encode returns the encoding of p.
func (p Response) Encode() []byte {
	w := make(Writer, 0, 32+len(p.Reply))
	w.Uint(uint64(p.Outcome))
	w.Uint(p.Arrival)
	w.Uint(p.Version)
	w.Int(p.Cause)
	w.Uint(uint64(p.Spent))
	w.Bytes(p.Reply)
	return w
}

// ParseResponse decodes b, the response to q, and decrypts a stored reply. It reports whether b is valid.
func ParseResponse(b []byte, q *Request) (p Response, ok bool) {
	r := NewReader(b)
	p = Response{Outcome: Outcome(r.Int(int(NeedsScripts))), Arrival: r.Uint(), Version: r.Uint(),
		Cause: r.Int(len(q.Commands) - 1), Spent: time.Duration(r.Uint()), Reply: r.Bytes()}
	var err error
	if p.Outcome == Stored {
		p.Reply, err = q.Key.aead().Open(nil, nil, p.Reply, nil)
	}
	return p, r.Done() && err == nil
}

// A Key encrypts the stored reply to one request with AES-256-GCM (invariant 7).
type Key [32]byte

// Seal returns the encrypted reply.
func (k *Key) Seal(reply []byte) []byte { return k.aead().Seal(nil, nil, reply, nil) }

// aead uses random nonces, because a request has another reply after each conflict.
func (k *Key) aead() cipher.AEAD {
	block, _ := aes.NewCipher(k[:]) // Neither call can fail with a key of this size.
	gcm, _ := cipher.NewGCMWithRandomNonce(block)
	return gcm
}
