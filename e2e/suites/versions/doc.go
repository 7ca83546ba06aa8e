// Package versions tests the programs of this version together with those of the
// version before.
//
// It holds tests only. They build the programs of the former version from the history
// of the repository, and run one story with every pair: authority, sidecar and the
// command `forgeyard`. The command contains the Go client of its version, so it stands
// for Go programs too. Other tests replace the programs while leases are held, in the
// order of docs/operate/upgrade.md, and back. Two tests make sites of such installations.
//
// Not guaranteed: versions that are further apart.
package versions
