// Package operator connects a program to the authority's operator API. It reads the
// file that the forgeyard command uses, with the address of the authority, its CA, and
// a bearer token. A path in it counts from the file's directory, and can begin with ~/
// (TestConnect_FindsPathsFromAnyDirectory).
//
// The token is sent only over TLS, and only to a server with a certificate of that CA. A file
// without a CA trusts those of the system.
// Connect reports all missing settings at once
// (TestWhatTheFileLacksIsSaidAtOnce). Another site gets only the token that its own file
// names (TestThePathsOfASiteCountFromItsFile).
package operator
