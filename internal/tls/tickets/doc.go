// Package tickets shares the keys with which TLS servers seal session tickets, so that each server of a fleet resumes
// what another negotiated.
//
// A [Set] is a record in the cluster: secrets, each with the time from which servers encrypt with it and the time until
// which they decrypt. There is always one that will encrypt next, so every server knows a key long before the first
// ticket is sealed with it. An [Agent] runs inside each dc_client. It follows the set, writes what the servers on its
// machine read, and makes the next key when that is due: by compare-and-set, so that any number of agents agree.
//
// Programs never resume each other's tickets. So the keys of each format are derived from the secret with the format's
// name, and the file of one program tells nothing of another's keys.
package tickets
