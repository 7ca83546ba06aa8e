// Package versions tests the programs of this tree together with those of earlier releases.
//
// It holds tests only. They take the releases from shared/buildinfo/releases.txt: the previous one,
// from which users upgrade, and the first one, which lacks the most. The programs of a release are
// built once from the history of the repository, and kept in ~/.cache/forgeyard-releases.
//
// TestRollingUpgrade_LosesNoJob replaces replicas and sidecars under running jobs, and prints how many
// were lost. One story runs with every pair of authority, sidecar and the command `forgeyard`. The
// command contains the Go client of its version, so it stands for Go programs too. Other tests go
// back to the old programs, fail over in the middle of an upgrade, and make sites of installations.
// The tests TestMove_ move the embedded store of every release to Postgres. A test that is about the
// behaviour of one older release names it.
//
// Not guaranteed: anything else about the releases between the first and the previous one.
package versions
