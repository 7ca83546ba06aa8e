// Package shortdir makes temporary directories that can hold Unix sockets.
//
// The path of a socket has at most 107 bytes. That of testing.T.TempDir contains TMPDIR and the name
// of the test, and is often too long.
package shortdir
