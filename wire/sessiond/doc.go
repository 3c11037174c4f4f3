// Package sessiond implements stunnel's sessiond protocol, a TLS session cache over UDP, on top of any [store.Store].
//
//	sessions := store.NewMemory(1000000)
//	s, err := sessiond.New(sessiond.Config{Store: sessions})
//	...
//	go s.Serve(conn) // once for each UDP socket
//	...
//	s.Shutdown(ctx) // waits for the requests in flight
//	sessions.Close()
//
// # Protocol
//
// Each request is one datagram. Only GET has a response, which has the same layout:
//
//	u8 version, 1 | u8 type | u16 timeout in seconds | 32 bytes key | value, up to 512 bytes
//
//	NEW     0     stores a session; the key is the session ID, padded with NUL bytes
//	GET     1     the response repeats the key, with type 0x81 and the value, or type 0x80 if not found
//	REMOVE  2     deletes a session; stunnel also sends it when its own cache is full (see Config.AllowRemove)
//
// stunnel waits only a few milliseconds for a response, and then falls back to a full handshake. So the server drops
// requests that it cannot serve promptly: those that have been queued for longer than Config.MaxWait, and those that
// exceed Config.MaxRequests.
//
// # Access control
//
// Datagrams are not authenticated, and a response contains the keys of a TLS session. A response is also up to 15 times
// as large as its request, so an open server could be abused for amplification attacks with forged source addresses.
// The server therefore accepts requests only from [Config.Clients].
package sessiond
