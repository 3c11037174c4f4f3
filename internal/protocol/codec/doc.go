// Package codec encodes, decodes and validates the payloads of this module's extensions of the distcache protocol:
// records, transactions, retried writes, the change feed and the reserved session IDs. Package wire has the types that
// the payloads carry, and the original protocol.
//
// The file docs/reference/protocol.md specifies what a plain client needs, including the access that each request
// needs. This comment specifies the rest, together with the declarations and packages that it names. See [OpLoad],
// [OpRead], [OpRegister] and [OpWatch] for the layouts of the payloads. All integers are unsigned and big-endian.
//
// # Flags of READ
//
// Flag 8 (store.Tentative) lets the server return records that are committed but out of date, which saves it a round
// trip. Use such records only after the conditions of a CHANGE, or a READ without flag 8, have confirmed their
// versions. Flag 128 says that the client wants only a string: the server may then omit the exact expiry time, and
// return any version, any other type and no value for a collection. Flag 4 belongs to wide requests, and flag 16 to
// leases.
//
// # Wide requests
//
// The file wide.go says which requests are wide, and how a large collection is stored as a tree of a root and pages.
// LOAD, STORE and ERASE are never wide, and keep their keys of 1 to 250 bytes. In READ, CHANGE and SCAN, a key length
// of 255 is followed by the real length as a u16, which is at least 255. See also [ScanWide].
//
// A part that stores a record can give its exact expiry time. The highest bit of the TTL is then set, and a u64 Unix
// time in milliseconds comes before the value. The store uses that time if it is at most 5 s earlier and 1 s later than
// the end of the TTL. With a TTL of 60 s, for example, it must be 55 to 61 s away; otherwise the TTL applies. The TTL's
// second-highest bit says that the time is on the cluster's clock. The time may then be any amount earlier. In the
// response to a READ with flag 4 and at most 65,536 keys, a record may be preceded by the byte 3 and its u64 expiry
// time.
//
// For the encoding of a root, see [EncodeType]. The bit 0x20 in the action of a root's part declares that the change
// adds no elements, so that a nearly full disk accepts it. READ returns a root only with flag 4, and otherwise the
// whole collection as one flat value. Storing a flat value under the key deletes the tree. A page has a key of
// [PageKeySize] bytes, no expiry and no condition. READ names it as [EncodeDB] describes, and a part as
// [AppendDBAndType] describes.
//
// # Staged transactions
//
// A transaction that exceeds one CHANGE can be sent in pieces, and applied at once. Package stagedcommit has the
// invariants and the limits of one transaction. A piece's key is "\x00distcache\x00staged-tree\x00parts\x00", followed
// by a random text. The first parts of a CHANGE say what it does with pieces:
//
//   - To stage a piece, store an empty value under its key, with a TTL and condition 2. The other parts are kept until
//     the TTL ends.
//   - To apply pieces, erase each piece's key, with condition 3 and the version that its CHANGE returned. The status is
//     VERSION if a piece has gone, or if the access rules have changed.
//   - To discard a piece, erase its key without a condition.
//
// A cluster holds at most 96 MiB of pieces, and one client name at most half of that. Backups omit them. Keep a
// transaction's key names and messages within 8 MiB, or all watchers may get MISSED.
//
// # Retrying writes
//
// [OpRegister] has the layouts of REGISTER and ONCE. A client uses them as follows:
//
//  1. Send REGISTER to get a client ID. Keep the client ID secret, because anyone who knows it can act as this client.
//     A node accepts 256 registrations per client name at once, and then one every 8 s. For clients without a name, a
//     follower accepts only 32 at once.
//  2. Number the writes from 1, and wrap each in a ONCE request. The write can be ADD, REMOVE, STORE, ERASE, CLEAR or
//     CHANGE. Proxies also wrap EXECUTE and SETTLE; see package forward. The response has the operation ONCE.
//  3. Set the u32 field, the window, to this write's sequence number minus the lowest sequence number that still awaits
//     a response. The cluster discards the results of all writes with lower sequence numbers. For example, if write 7
//     still awaits its response, write 10 has the window 3, and the results of writes 1 to 6 are discarded.
//  4. To retry a write, send it again with the same client ID and sequence number.
//
// A client session expires after about ten minutes without a write, or later in an idle cluster. A ONCE request in an
// expired client session fails with UNKNOWN_CLIENT, and the client must register again. A cluster keeps at most 2,048
// client sessions, and makes room by expiring one that belongs to the client name with the most client sessions. A
// server that keeps its data only in memory responds UNKNOWN_REQUEST to both REGISTER and ONCE.
//
// After [MarksRequest], each error status in a response to ONCE is followed by one byte:
//
//   - 1: The state machine has recorded this status as the write's result, so it holds for all attempts.
//   - 0: Only this attempt has failed, for example because a disk is full. An earlier attempt may have been applied.
//
// A server supports EXECUTE and SETTLE if it responds OK to MarksRequest, whatever its response to [Farewell] says.
//
// # Witnessed reads
//
// Package witness has the layouts of TERM and PROVEN, and the invariants. A proof is a follower's u64 Raft term,
// followed by an opaque u64 that identifies the follower to its leader. A client of three voters uses them as follows:
//
//  1. Check with [Farewell] that both nodes support these operations. Get the follower's proof from TERM or from its
//     routing hint. TERM responds NOTOK if the node cannot be a witness now.
//  2. For each read, send PROVEN with that proof to the leader, and a new TERM to the follower. The read can be GET,
//     HAVE, LOAD or READ. Any other operation gets UNKNOWN_REQUEST, and a proof of all zeros closes the connection.
//  3. Use the response, which has the operation PROVEN, only if TERM returns the same proof. Otherwise it may be stale:
//     discard it, and send the read again without PROVEN.
//
// The leader skips its quorum check if it leads in the proof's term, forms a quorum with the follower, and has had
// responses from a quorum in the last 100 ms. In any other case, a node serves PROVEN as an ordinary read.
//
// # Leases
//
// Package lease has the invariants, and its file messages.go has the layouts. LEASE responds NOTOK if the node does not
// lead, if the client may cache no database, or if there are too many holders: 512, or 256 of one name. In a set of
// databases, bit n stands for database n. The upper 6 bits of a recall are the database. The others are 0 for the whole
// database, or else the key's 64-bit FNV-1a hash h, as h ^ h>>58, truncated and at least 1.
//
// # Watching
//
// [OpWatch] has the layouts, and the constants beside it are the limits of a response. A position consists of the index
// of a Raft log entry, a stamp, and the number of the event within the entry; the number 2^32-1 is the entry's end. The
// database 255 in a filter selects all databases. A client watches as follows:
//
//  1. Send WATCH with a position of all zeros. The response holds the present position, and no events.
//  2. Send WATCH with that position and your filters. The server waits for a matching event, for [MaxWatchWait] at
//     most.
//  3. Repeat with the position from the response, even if the response had no events. After DISCONNECTED or a lost
//     connection, repeat the same request on any node.
//  4. After MISSED, try the other nodes, or start again at step 1. A proxy tries its other servers by itself.
//
// A read that starts after an event has arrived sees that event's change, with the default -reads. A node without a
// quorum responds DISCONNECTED instead of reporting that nothing has happened.
//
// The server may respond without events before the wait has ended, so pause between two such requests. It does not wait
// at all if 256 WATCH requests are in flight on the connection, or if 4,096 are waiting on the node. At shutdown,
// waiting requests get DISCONNECTED immediately.
//
// A proxy first asks with [Watch.SmallOnly]. After DATA_RANGE, it takes the memory for a large response from its
// budget, and repeats the request without that flag. A proxy without -private-tickets=false omits the events of
// reserved keys and channels.
//
// # Published messages
//
// A part of a CHANGE with action 4 publishes its value on the channel that its key names. The message becomes the data
// of an event, and is not stored. It is published only if the whole CHANGE is applied, and ONCE makes it safe to retry.
//
// The part has type 0 and condition 0. A channel has 0 to 4,096 bytes, and a message up to 4,193,280. Several parts may
// name the same channel. Each database has its own channels. With encryption at rest, messages are encrypted in the
// Raft log and in the nodes' memory, but channel names are not. A nearly full disk accepts messages at a limited rate.
//
// Under an access rule with private channels, a message in database 0 or 1 is private unless its channel starts with
// one of the rule's prefixes, "__keyspace@", "__keyevent@" or "__redis__:". The store keeps it in database 2 or 3, on
// the channel "\x00distcache\x00private\x00RULE\x00CHANNEL", where RULE is the rule's name or pattern. The rule's
// clients must not use that stored name. A proxy that checks passwords translates for its clients, and sends stored
// names. Package access has the invariants.
//
// # Keyspace notifications
//
// Package notify defines the codes, and the codes that the store derives for a STORE request. A part that causes no
// event, such as a check or the erasure of a missing record, causes the event Notified for its codes. A part with
// action 0, condition 0 and notifications may name the same record as other parts, so a CHANGE can list notifications
// in any order. Parts with action 3 or 4, and pages, cannot have notifications.
//
// Do not put del, rename_from or move_from on a part that stores or touches a record, and put expired and evicted only
// on parts with action 0. The Redis front end does not expect them elsewhere.
//
// Events carry their codes only if some filter of the WATCH request selects the kind Notified. Other watchers get the
// same events as without notifications. An event without codes stands for set, del, rename_from, expired or evicted,
// according to its kind. Codes are not encrypted at rest.
//
// The virtual record "\x00distcache\x00notifications" exists if the store accepts notifications; READ it by itself.
//
// # Reserved session IDs
//
// The constants from [Farewell] to [UsageReport] are the IDs. On a new connection, a proxy first sends the empty ID, to
// detect a peer port (see [wire.PeerPort]). It then sends Farewell, [WhomToAsk], and [Introduction] with a version of
// at most 64 bytes.
//
// A cluster node's response to WhomToAsk is the routing hint. Ignore any bytes after these fields:
//
//	u8     the status NOTOK
//	u64    an opaque identifier of the node itself
//	u64    the identifier of a node that would respond faster, usually the leader, or 0
//	u8     flags; 1: the node does not know its cluster yet, and the other fields are 0; 2: the node is the only
//	       member; 4: the cluster has never stored anything
//	u64    the cluster ID, or 0 if the cluster has none
//	u64    the ID of the cluster from whose data this cluster was recovered, or 0
//	u8     how the access rules treat the client; 1: served; 2: all its requests are refused; 3: blocked, so the
//	       node will close the connection
//	proof  the node's proof for witnessed reads, or zeros
//	u32    the duration of the leader's latest quorum check in microseconds, which a witness can save; 0 if the
//	       node has no use for a witness, for example because many reads share its checks
//	u64    the databases that the client may cache, as bits; only from a leader, and only if there are any
//
// A proxy sends [SymptomReport], with at most 12 KiB of JSON, whenever its warnings about clients or its certificate
// change. A report holds until the next report, or until the connection closes. The server ignores causes that it does
// not know, and responds NOTOK.
//
// A proxy sends [UsageOffer] after Farewell; package usage has the invariants. The response to [UsageReport] is OK. A
// node takes figures only for the names whose passwords the connection may check, and ignores a malformed report. To
// order a sample for "dc_admin hot", the node sends a further response to the Farewell request: OK, followed by a
// hot.Order in JSON. It sends such a response only to a proxy whose offer it has accepted.
//
// A proxy sends [TwinRequest] on a twin connection before any request for data. Another proxy responds NOTOK, and never
// passes the ID on. The ID holds until the connection closes, and also for the commands that a follower relays to the
// leader. If the proxy's rule has Serves, a LOAD of "\x00distcache\x00access" on a twin connection returns only the
// digests of the served names. On every twin connection of a client, that record has the additional field "reader",
// with the proxy's "name" and the "unserved" names that have passwords.
package codec
