// Package sitemodel checks the rules by which sites share scopes (DESIGN 5.10), in three ways.
//
// Search tries every order of events over the real rules of package domain. Sites stop, start, are
// backed up, restored and put back to snapshots. Questions and answers are lost, late or repeated. People name standbys,
// hand over and take over. A Budget bounds how often; time has no bound. Holders are abstract: each
// site grants and renews all that the rules allow. In every state
//
//   - at most one gate is open for a scope, and at most one site grants it;
//   - no site grants with a generation that another one has used or passed;
//   - no site sees a data loss that it has not had, and no snapshot makes an owner yield;
//   - if all faults end, the sites agree on one owner, who can hand the domain over and get it back;
//   - if only one site is left, a person gets it every domain of which it is owner or standby.
//
// SearchReplicas does the same for the real domain.Presence of two replicas (S4).
//
// The transcripts in testdata are played on two real authorities in memory, with sessions, grants and
// heartbeats. Each shows one rule at work, and breaks a promise when e2e/mutants removes that rule.
// Those named limit-* break one with every rule in place. Write new answers with
//
//	go test ./e2e/sitemodel -run TestTranscripts -update
//
// Not searched: more than three sites or domains, removing a site, what a handover takes along, and
// what is closed after a take-over. In Search a site is one process, and every step of it is atomic.
package sitemodel
