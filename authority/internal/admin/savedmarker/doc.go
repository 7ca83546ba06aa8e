// Package savedmarker tells `forgeyard-authority recover` whether a restore marker file has the last
// decisions of a lost store. It rejects a marker that is missing, old or a copy, and one that a replica may
// have written after a start on the empty store.
//
// Not guaranteed: that a copy is recognised on a system other than Linux. Every marker is rejected there.
package savedmarker
