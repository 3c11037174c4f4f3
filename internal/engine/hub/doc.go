// Package hub distributes the events of a store to the clients of one Redis server: subscribers, clients that cache
// keys, and clients that are blocked in commands such as BLPOP.
//
// A [Hub] long-polls the store's change feed ([store.Feed]) with one request, whose filter is the union of all
// subscriptions. It then matches each event exactly. The store keeps no subscriptions, so a failover is only a retry
// from the same position.
//
// # Invariants
//
//  1. At most one request for events is in flight. There is none once the hub has had no subscription for
//     sweepInterval.
//  2. The hub's position is always a position that the store has already reached. So every event that is committed
//     after a subscription has become active lies after the hub's position at that moment.
//  3. The position advances only with the response to a request whose filter covers every subscription that was active
//     when the response arrived. If a new subscription widens the filter, the hub abandons the request and retries
//     from the same position.
//  4. A subscription receives its events once each, in the order of the feed. By invariants 2 and 3 it misses no event
//     that is committed while it is active, unless its client is told of a gap.
//  5. A subscription receives no event that was committed before it was requested: it starts at a position that was
//     read after the request.
//  6. Whenever the hub starts from a new position, it reports a gap to the clients that already have subscriptions. It
//     does so after it has read that position, so a client that rereads its keys after a gap misses no change.
//  7. Every failed request is reported to all clients. A failure loses no event, because the position is kept. If
//     requests keep failing for Config.OutageTimeout, the hub gives up its position and reports a gap.
//  8. The hub never waits for a client. Listeners must not block.
//
// Blocked clients wait in queues (waiter.go). The numbers of subscribers are shared between servers through the store
// (counts.go).
package hub
