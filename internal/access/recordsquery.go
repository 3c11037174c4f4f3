package access

// RecordsQuery is a reserved session ID. With a HAVE request for it, a client asks whether it may use more than
// sessions. The response is DENIED if the client connects from another machine without a certificate, and the server
// therefore refuses. Otherwise it is OK.
const RecordsQuery = "distcache: may this client use records, or does it need a certificate for that?"
