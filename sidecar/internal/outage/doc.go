// Package outage tells a hold that waits for the authority from one that only an alarm of the witness holds back.
// The gate and the raw connections must agree on that. Their tests cover it:
//
//	go test ./sidecar/gate ./sidecar/internal/egress/forward
package outage
