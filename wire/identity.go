package wire

// An Identity is the request ID of a write. The server uses it to detect retries. The zero Identity means that the
// write has no request ID.
type Identity struct {
	Client uint64 // client ID from store.Registrar; anyone who knows it can act as this client
	Number uint64 // sequence number of the write; unique per client, increasing from 1
	// Lowest is the lowest sequence number that the client still has in flight. The client will not retry older writes,
	// so the server may discard their saved results.
	Lowest uint64
}
