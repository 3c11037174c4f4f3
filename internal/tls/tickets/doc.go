// Package tickets distributes and rotates TLS session ticket keys, so that every server in a fleet can resume the
// sessions that the other servers negotiated.
//
// A [Set] is a list of secrets, stored as one record in the cluster. An [Agent] runs inside each dc_client. It polls
// the set, writes key files for the TLS servers on its machine, and adds the next key when one is due.
//
// Key rotation maintains these invariants:
//
//  1. Each key has a time when servers start to encrypt with it, and a time when they stop decrypting with it.
//  2. A set always contains the key that will encrypt next, so every server has a key long before the first ticket is
//     encrypted with it.
//  3. A set changes only by compare-and-swap, so any number of agents agree on its keys.
//  4. The keys of each file format are derived from the secret and the format's name. Different server programs never
//     resume each other's tickets anyway, and one program's key file reveals nothing about another's.
package tickets
