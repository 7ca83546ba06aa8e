// Package scope breaks nothing.
//
//	go test ./sidecar/gate
package scope
