// Package lease is pure, it says.
//
//	go test ./sidecar/... ./shared/gone
package lease
