// Package tfstate is a state backend for Terraform (backend "http") with fencing. A run that was
// paused cannot overwrite the state of a later run, and a lock that it left behind opens by itself.
//
// A state belongs to one scope, which is its path: /acme/infra-env:prod. Tokens travel in the
// headers that a sidecar sets. Those of other scopes are ignored.
//
// # Guarantees
//
//   - Token, lock and state are compared and written in one transaction, and are durable before the
//     response (TestConformance, TestFC60_APausedApplyCannotOverwriteTheState).
//   - A lock ends with the lease under which it was taken. A newer lease replaces it, so that nobody
//     needs `terraform force-unlock` (TestALockThatWasLeftBehindOpensForTheNextLease). Within one
//     lease the lock separates two runs.
//   - A delayed or repeated upload cannot restore an older state, because a serial never falls within
//     a lineage (TestADelayedUploadBringsNothingBack).
//   - The requests of Terraform work (TestRealTerraform, where it is installed).
//
// # Not guaranteed
//
//   - Control of who may read. A state holds secrets, and reading needs no token. Put authentication
//     in front of this handler.
//   - A return to a lower serial. Delete the state first if you want that.
package tfstate
