// Package ports says which label of a device names a local port, such as its serial line, and who has that port
// open (DESIGN 4.11). The sidecar and the run of a confined job both use it, each with its own view of /dev.
//
// # Guarantees
//
//   - A port belongs to one device at most, however its path is spelled (TestListForeign_FollowsTheRule).
//   - What all processes share is no port (TestMayNamePort_RejectsWhatEveryProcessShares).
//   - No function opens a port, because that can reset a board.
//
// Not guaranteed: that a process is found which this one may not inspect.
//
// To test it:
//
//	go test ./sidecar/internal/process/ports ./sidecar/internal/process/portguard
package ports
