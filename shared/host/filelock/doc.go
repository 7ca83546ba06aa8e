// Package filelock lets one process at a time use a file. It locks the file with flock(2).
//
// Guarantees: only one process of this machine has the lock, until it closes the file or
// ends. Closing releases the lock at once, even when a child that is just being started still
// has a copy of the descriptor (TestAChildThatStartsDoesNotKeepTheLock).
//
// Not guaranteed: anything between machines, on NFS, or against a process that does not ask
// for the lock.
package filelock
