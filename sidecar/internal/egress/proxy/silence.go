package proxy

import "time"

// SilenceLimits say when a connection to a Kubernetes API server counts as dead. client-go finds that out with
// HTTP/2 pings, which end at the sidecar. TCP keepalive does not replace them, because a load balancer answers it.
// Only tests set the fields.
type SilenceLimits struct {
	PingAfter    time.Duration // without a frame from the server
	PingTimeout  time.Duration
	WriteTimeout time.Duration // for a controller's write, whose HTTP/1.1 connection has no pings
}

const (
	defaultPingAfter   = 30 * time.Second // as in client-go
	defaultPingTimeout = 15 * time.Second // as in client-go
	// The API server queues a request for at most 15 s, and ends the write of an object after 34 s.
	defaultWriteTimeout = 50 * time.Second
)
