// Package tunnel connects a sidecar and the authority by one mutually authenticated TLS
// connection, on which both ends open streams and speak gRPC (DESIGN 7.1). The one call that lasts as
// long as the connection can use a [DirectStream] instead.
//
// The sidecar opens the connection, because the authority could not reach it. The authority
// opens its own streams on the same connection. yamux multiplexes the streams, and no other
// package uses it.
//
// Guarantees: a Tunnel exists only after the certificate of the peer was verified. A peer that
// sends nothing more is noticed within Options.KeepAlive plus Options.WriteTimeout, and one that
// sends is not probed (TestOnlyASilentPeerIsProbed). Close may be called again, and ends every stream.
//
// Not guaranteed: that the peer has read a frame that was written.
package tunnel
