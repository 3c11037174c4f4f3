package raftlog

import "encoding/binary"

// Raft stores a vote as two values, the term and then the candidate. After a crash between the two, the candidate of an
// older vote would pass for that of the new term, and be given the vote again without a look at its log. So both are
// stored as one value, with the candidate; the term waits for that in memory.
//
// Logs of earlier builds have the two values.
var (
	voteKey          = []byte("LastVote") // the term, in 8 bytes, and the candidate
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// stored is the key and value that are stored for one of Raft's.
func (l *Log) encodeVote(key, value []byte) ([]byte, []byte) {
	if string(key) != voteCandidateKey {
		return key, value
	}
	return voteKey, append(binary.BigEndian.AppendUint64(nil, l.voteTerm), value...)
}

// vote is the last vote; candidate is nil if that is not stored as one value.
func (l *Log) vote() (term uint64, candidate []byte, err error) {
	v, err := l.disk.Get(voteKey)
	if err != nil || len(v) < 8 {
		return 0, nil, err
	}
	term = binary.BigEndian.Uint64(v)
	// An earlier build may have run on this log since.
	later, err := l.disk.GetUint64([]byte(voteTermKey))
	if err != nil || later > term {
		return 0, nil, err
	}
	return term, v[8:], nil
}
