// Package versions tests the programs of this tree together with those of earlier releases.
//
// It holds tests only. They take the releases from shared/host/buildinfo/releases.txt. The programs of a release
// are built once from the history of the repository, and kept in ~/.cache/forgeyard-releases.
//
// Our programs call only those of the previous release, and run only beside its replicas and sites. The
// programs of the first release, which lacks the most, still call ours. The data of every release opens. The
// tests TestTooOld_ show that our programs refuse to call an older release. Two more show that a replica of
// the first release, which an operator has forgotten, makes no second owner.
//
// TestRollingUpgrade_LosesNoJob replaces replicas and sidecars under running jobs, and prints how many
// were lost. One story runs with every pair of authority, sidecar and the command `forgeyard`. The
// command contains the Go client of its version, so it stands for Go programs too. Other tests go
// back to the old programs, fail over in the middle of an upgrade, and make sites of installations.
// The tests TestMove_ move the embedded store of every release to Postgres. TestI3_Guards_ sends a delayed
// write to each guard of both releases.
package versions
