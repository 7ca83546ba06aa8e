// Package atomicfile replaces files as a whole: a reader sees the former text or the new one.
//
// # Guarantees
//
//   - When Write returns, the disk has the file. After a power loss in the meantime, the former
//     text or the new one is there, on every file system (TestAPowerLossLeavesAWholeFile).
//   - Write keeps the owner of the former file, so that root can replace what a daemon reads
//     (TestRootReplacesTheFileOfADaemon).
//
// Not guaranteed: that a file of WriteUnsynced survives a power loss. It can be empty then. Use it
// for files that the next start writes anew.
package atomicfile
