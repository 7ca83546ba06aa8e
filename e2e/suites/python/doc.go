// Package python tests the client in sidecar/client/python against a real authority and real sidecars.
//
// The client is installed with pip into an environment outside the checkout. Debian's Python runs the
// programs of testdata and the examples of the manual there.
package python
