package raftlog

import "encoding/binary"

// These are the stable store keys for the node's vote. Raft stores a vote as two values: first the term, then the
// candidate. After a crash between the two writes, the previous candidate would appear to hold the vote for the new
// term, and would be granted it without a check of its log. The Log therefore holds the term in memory and stores it
// atomically with the candidate, under voteKey.
//
// Logs written by older versions have the two separate values.
var (
	voteKey          = []byte("LastVote") // voteKey holds a whole vote: the 8-byte term, followed by the candidate.
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// encodeVote maps a key and value from Raft to their stored form. A vote's candidate is combined with the vote's term
// under voteKey; other pairs are returned unchanged.
func (l *Log) encodeVote(key, value []byte) ([]byte, []byte) {
	if string(key) != voteCandidateKey {
		return key, value
	}
	return voteKey, append(binary.BigEndian.AppendUint64(nil, l.voteTerm), value...)
}

// vote returns the node's most recent vote, which is stored as one value under voteKey. Older releases store the term
// and the candidate under two separate keys instead. A nil candidate tells the caller to read those keys.
func (l *Log) vote() (term uint64, candidate []byte, err error) {
	v, err := l.disk.Get(voteKey)
	if err != nil || len(v) < 8 {
		return 0, nil, err
	}
	term = binary.BigEndian.Uint64(v)
	// After a downgrade, an older release may have stored a newer vote, under separate keys for term and candidate.
	later, err := l.disk.GetUint64([]byte(voteTermKey))
	if err != nil || later > term {
		return 0, nil, err
	}
	return term, v[8:], nil
}
