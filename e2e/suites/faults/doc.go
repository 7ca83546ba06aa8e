// Package faults breaks every way out of a sidecar in every way that a network,
// a provider, a caller or the sidecar itself can break it, and counts what the
// provider got.
//
// testdata/matrix.txt is the whole table. It is made by real sidecar processes
// before providers on real sockets.
//
// # What holds in every cell
//
//   - The provider got exactly one request, or none, and then the effect says
//     not-sent; a declared one says what its caller did: the exit code of curl.
//   - Nothing that it may have done is called failed, and nothing that it may not
//     have done succeeded.
//   - The caller's own repeat, where a form has a key that names it, reaches the
//     provider only after not-sent.
//
// A new form is a value in forms(): how its callers call, and how its provider
// reads and answers. A new fault is a value in faults().
//
// The package has no code outside tests.
package faults
