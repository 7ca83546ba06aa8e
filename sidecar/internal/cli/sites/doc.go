// Package sites holds the commands with which operators share scopes between authorities: `forgeyard
// sites`, `domains`, `handover` and `take-over`.
//
// Guarantees: they need no sidecar. A refusal ends with exit code 117. A handover goes on when its
// command is stopped.
//
// Not guaranteed: the layout of tables and the words of messages. Scripts use -o json.
//
// To test it:
//
//	make e2e PKG=./e2e/suites/sites
package sites
