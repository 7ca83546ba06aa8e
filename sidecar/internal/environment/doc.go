// Package environment names what a test replaces around the sidecar: its clocks and its authority.
//
// Package sidecartest passes an Environment to sidecar.NewIn. No other module can do so.
//
// To test it:
//
//	go test ./sidecar ./sidecar/cmd/forgeyard
package environment
