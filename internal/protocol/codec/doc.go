// Package codec encodes, decodes and validates the payloads of this module's extensions of the distcache protocol:
// records, transactions, retried writes, the change feed and the reserved session IDs. Package wire has the types that
// the payloads carry, and the original protocol. The specification is docs/reference/protocol.md.
//
// See [OpLoad], [OpRead], [OpRegister] and [OpWatch] for the layouts of the payloads.
package codec
