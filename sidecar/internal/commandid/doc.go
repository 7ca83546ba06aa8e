// Package commandid identifies the retries of a request to the sidecar (I7). A command id counts within
// one user, so that nobody can attach to the request of another.
//
// To test it:
//
//	go test ./sidecar/internal/localapi
package commandid
