// Package wire defines the types that all clients, servers and stores of this module share, and encodes and decodes the
// original distcache protocol. Most programs use it together with [github.com/distcache/distcache/wire/client],
// [github.com/distcache/distcache/wire/server] or [github.com/distcache/distcache/wire/store].
//
// A store holds two kinds of entry, in separate namespaces. A session is an immutable value with a TTL, typically a TLS
// session; the original C implementation supports only sessions. A [Record] is a versioned value that can be replaced,
// such as a Redis or memcached key.
//
// # Types for clients and stores
//
//   - [Address] and [ParseAddress] say where a server is.
//   - [Status] and its constants, such as [NotOK] and [Disconnected], are the errors of requests.
//   - [Record], [Condition] and [Part] describe records, conditional writes and transactions. The constants of
//     [If] say what a Condition requires, and the constants of [Do] say what a Part does.
//   - [Event], [Filter], [Kinds] and [Position] describe the change feed.
//   - Constants such as [MaxKey] and [MaxValue] are the size limits.
//
// # The protocol
//
// Only a program that speaks the protocol itself needs the other names. It writes a [Message] with [AppendMessage],
// reads one with a [Reader], and handles payloads with [AppendAdd], [ParseAdd], [ParseGet] and [ParseStatus]. The
// operations on records are extensions, which this package frames but does not decode; use package client for them. The
// file docs/reference/protocol.md in the repository specifies the basic operations, and says where the others are
// specified.
//
// # Frames
//
// A connection carries frames in both directions. All integers are big-endian.
//
//	offset size field
//	0      4    proto_level   version (0x0011) in the high 16 bits, patch level in the low 16
//	4      1    is_response   0 request, 1 response
//	5      4    request_uid   chosen by the client, copied into the response
//	9      1    op_class      0 sessions (ClassUser), 1 records (ClassState)
//	10     1    operation     in class 0: 0 ADD, 1 GET, 2 REMOVE, 3 HAVE
//	11     1    complete      1 on the last frame of a message, else 0
//	12     2    data_len      0..2048; exactly 2048 unless complete
//	14     n    data
//
// # Messages
//
// A message is one or more consecutive frames with the same UID, class and operation. Its payload is the concatenated
// data of the frames, at most [MaxPayload] bytes in class 0. Senders use as few frames as possible: 2048 bytes take one
// frame, 4096 bytes take two, and an empty payload takes one frame without data.
//
// Any violation of these rules is reported as [ErrCorrupt]. The receiver closes the affected connection, and no other.
//
// # Payloads
//
//	op      request                                             response
//	ADD     u32 timeout in ms, u32 ID length, ID, session data  one status byte
//	GET     ID                                                  session data, or one status byte
//	REMOVE  ID                                                  one status byte
//	HAVE    ID                                                  one status byte
//
// Session data contains TLS secrets, so this package never includes it in an error or a string.
//
// # Porting code from the C libraries
//
// Package store and package server replace libdistcacheserver. A store.Store takes the place of the callback table
// DC_CACHE_cb. The C callbacks run on one thread and receive the current time. The Go methods run concurrently, receive
// a context, and read the clock themselves.
//
//	cache_new, cache_free                           your own constructor and Close; the server calls neither
//	cache_add, cache_remove, cache_have             Store.Add, Store.Remove, Store.Have
//	cache_get                                       Store.Get, which returns a slice instead of filling a buffer
//	cache_num_items, DC_SERVER_items_stored         store.Counter.Len
//	DC_SERVER_set_cache                             server.Config.Store, set per server instead of globally
//	DC_SERVER_set_default_cache                     store.NewMemory, or raftstore.Open for durability
//	DC_SERVER_new, DC_SERVER_free                   server.New, and Server.Shutdown or Server.Close
//	DC_SERVER_{new,process,del}_client              Server.ServeConn
//	DC_SERVER_clients_to_sel, DC_SERVER_clients_io  Server.Serve
//	DC_SERVER_num_operations                        Server.Stats, whose counters are never reset
//
// Package client and this package replace libdistcache:
//
//	DC_CTX_new, DC_CTX_free                            client.Dial, Client.Close
//	DC_CTX_FLAG_PERSISTENT                             always on
//	DC_CTX_FLAG_PERSISTENT_RETRY                       always on for reads and for requests that were not sent
//	DC_CTX_FLAG_PERSISTENT_LATE                        client.New, which connects on first use
//	DC_CTX_{add,remove,has}_session                    Client.Add, Client.Remove, Client.Have
//	DC_CTX_get_session, DC_CTX_reget_session           Client.Get, which always returns the whole session
//	DC_PLUG, connected to a server                     client.Conn
//	DC_PLUG_read, DC_PLUG_consume                      Reader.Read
//	DC_PLUG_write, DC_PLUG_write_more, DC_PLUG_commit  AppendMessage
//
// This package keeps libnal's address syntax, and Go's standard library replaces the rest of libnal:
//
//	NAL_ADDRESS, NAL_ADDRESS_create                   Address, ParseAddress
//	NAL_ADDRESS_can_connect                           Address.CheckDial
//	NAL_LISTENER, NAL_LISTENER_create                 net.Listener, Address.Listen
//	NAL_CONNECTION, NAL_CONNECTION_create             net.Conn, Address.Dial
//	NAL_SELECTOR                                      goroutines and blocking calls
//	NAL_BUFFER                                        packages bufio and bytes
//	NAL_encode_uint32, NAL_decode_uint32 and similar  binary.BigEndian
package wire
