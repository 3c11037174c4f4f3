// Package seal encrypts ("seals") data at rest with keys that are destroyed once the data has expired. The technique is
// known as crypto-shredding, and the keys form a one-way hash ratchet.
//
// A key file, initially the same on all nodes, holds one or more key rings. A ring divides time into epochs of equal
// length, one hour by default, and stores the chain key of the current epoch. The invariants are:
//
//  1. HKDF-SHA256 derives an epoch's encryption key and the next epoch's chain key from the epoch's chain key. Earlier
//     keys cannot be derived.
//  2. Data is encrypted with AES-256-GCM under the key of the epoch in which it expires. Records that may outlive any
//     session use a key that is never destroyed; see [Forever].
//  3. When the Raft log's time passes the end of an epoch, every node advances its chain ([Keys.Advance]) and
//     overwrites the old keys, in memory and in the key file.
//  4. A running node keeps each ring that stored items need, even if the key file is replaced; see reload.go.
//
// An attacker who obtains the disk and the key file can therefore decrypt live sessions, but no copy of a session that
// expired in an earlier epoch. A session that was removed before it expired can be decrypted until its epoch ends.
//
// # Sealed data
//
//	offset size field
//	0      1    version, always 1
//	1      8    ring ID
//	9      8    end of the epoch, in Unix ms, big-endian; for long-lived data, 1<<63 plus the day since 1970
//	17     12   random nonce
//	29     …    ciphertext
//	…      16   GCM tag
//
// GCM's additional authenticated data is the first 17 bytes, the namespace and the item's ID. One key encrypts all
// items, from all nodes, that expire in its epoch. At 20,000 writes per second and a one-day epoch, that is about 2^31
// messages, for which the probability of a nonce collision is 2^-35.
//
// # Remnants on disk
//
// Advance writes a new key file, overwrites the old file's bytes, and renames the new file into place, so that after a
// crash at any point one of the two has the keys. A copy-on-write file system or a flash disk still keeps the old bytes
// for some time. Keep the key file on a memory file system without swap (tmpfs with noswap, or ramfs), and keep any
// copy for restarts only until its epoch ends. Losing all copies of the file loses the sealed data, and nothing else.
//
// # Memory
//
// The rings' keys are kept outside the Go heap, in pages that are locked in memory and excluded from core dumps where
// the system allows it. The heap holds the ciphers of the epochs in use, some chain keys of future epochs and, until
// the next garbage collection, temporary buffers from reading and writing the key file.
//
// # Limits
//
// The header and the tag add 45 bytes to each value. A key file may be 5.3 million epochs old, which is 600 years by
// default, and ten years with epochs of a minute.
package seal
