// Package lookup resolves host names for both daemons and the command, so that a slow name server is no outage.
//
// The rule is that no timeout counts the time of a lookup. The resolver has limits of its own in
// resolv.conf. By default it waits 5 s for one name server before it asks the next, so a shorter
// timeout would turn one silent server into a failure. Use [WithTimeout] for every timeout that can
// cover a lookup, and [Addresses] or a [Dialer] for the lookup.
//
// Guarantees:
//
//   - A timeout stands still during a lookup, and so do the timeouts around it
//     (TestWithTimeout_DoesNotCountALookup).
//   - A [Cache] waits for the first lookup of a name. If a later one is late, the cache returns the last
//     result, and the late answer replaces that (TestCache_FallsBackWhileALookupIsLate).
//   - An address that drops packets does not use up the time of the next one
//     (TestDialer_PassesAnAddressThatIsSilent).
//   - With an [Order], each address of a name gets its turn, however the name server sorts them
//     (TestOrder_GivesEachAddressItsTurn).
//
// Not guaranteed: that an address from a Cache is current. Never decide by it what a job may reach. A deadline
// of package context still counts lookups, as is right for one that a user sets for a whole call.
package lookup
