// Package dev is `forgeyard dev`. It runs `forgeyard-authority dev` and `forgeyard-sidecar dev` as its
// children, so that the command forgeyard links neither.
//
// Guarantees: the sidecar stops before the authority (TestDev_StopsTheSidecarFirst). Neither child
// outlives the other one, or this process (TestDev_EndsWhenADaemonDies, TestDev_LeavesNoDaemonAfterKill).
// The printed command reaches these two, whatever the environment names
// (TestDev_PrintedCommandsBypassAnotherInstallation).
//
// Not guaranteed: the order of the stops after kill -9 of this process.
//
// To test it:
//
//	make e2e PKG=./e2e/suites/firststeps
package dev
