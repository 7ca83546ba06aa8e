// Package trends adds up how scopes were used, for the charts of the dashboard.
//
// A page cannot read a month of leases, and a grant must cost nothing more. So [History.Sum] runs in the
// background, and adds ended leases and audit lines to sums for each scope, by hour and by day. A cursor says
// until when the history is summed. Sums and cursor change in one transaction, and only if the cursor is
// unchanged. So each lease counts once, with any number of replicas, and also after a restore.
//
// [History.Read] adds what the sums lack: the last minutes, the leases that are still held, and the scopes
// that are still blocked.
//
// The sums stay two minutes behind the store's clock. A record that is committed later than that after its own
// time is not counted. docs/reference/limits.md lists what else they leave out.
package trends
