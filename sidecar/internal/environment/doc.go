// Package environment names what a test replaces around the sidecar: its clocks and its authority.
//
// The signature of sidecar.New is released, and has no place for that. So package sidecartest attaches an
// Environment to the logger, as a value is attached to a context. No other module can do so.
//
// To test it:
//
//	go test ./sidecar ./sidecar/cmd/forgeyard
package environment
