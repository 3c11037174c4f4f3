package wire

import "github.com/distcache/distcache/internal/protocol/framing"

// ErrCorrupt matches, with errors.Is, every protocol violation by a peer. After such an error the connection must be
// closed, because the rest of its byte stream cannot be trusted.
var ErrCorrupt = framing.ErrCorrupt
