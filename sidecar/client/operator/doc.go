// Package operator connects a program to the authority's operator API. It reads the
// file that the forgeyard command uses, with the address of the authority, its CA, and
// the file of a bearer token.
//
// The token is sent only over TLS, and only to a server with a certificate of that CA.
// Connect reports all missing settings at once
// (TestWhatTheFileLacksIsSaidAtOnce). Another site gets only the token that its own file
// names (TestThePathsOfASiteCountFromItsFile).
package operator
