// Package control is how a process of a fenced or confined job talks to the relay of package confine. The relay
// listens on an abstract unix socket. Such names belong to a network namespace (network_namespaces(7)),
// so only the job finds it, whatever has become of its environment.
//
// FindMode tells a process which of the two networks it is in. A run inside the default fence also asks the relay for
// the sidecar of the OuterRun, and for sockets of the network outside. Any process can tell by CoverSuffix that a unix
// socket leads through a run.
//
// Guarantees: a socket of that name that another user has opened does not count as confinement
// (TestAnotherUsersSocketIsNoConfinement). Only loopback addresses are relayed
// (TestParseAddressesKeepsOnlyLoopbackPorts).
//
// Not guaranteed: that root or the same user cannot pretend to be a relay.
//
// To test it:
//
//	go test ./sidecar/internal/confine/... ./sidecar/cmd/forgeyard
package control
