package jobnet

import (
	"net/netip"
	"time"
)

// This file has the messages by which the run of a confined job asks the sidecar for a connection. The run
// sends a ConnectRequest, and then reads responses until the sidecar closes the stream.

// The words of the upgrade on the local socket.
const (
	ConnectPath     = "/connect"
	ConnectProtocol = "forgeyard-connect"
)

// MaxNames bounds the names of a ConnectRequest.
const MaxNames = 64

// IdleTime is how long a connection that stays open must have carried nothing, before a release may pass it.
const IdleTime = 250 * time.Millisecond

// ConnectRequest is a connection that a confined job has begun. With Lookup or ListsSockets it is a question.
type ConnectRequest struct {
	HoldKeys  []string `json:"hold_keys"`         // of the run, in the order of its scopes
	Namespace uint64   `json:"network_namespace"` // of the run, as Namespace returns it

	To    netip.AddrPort `json:"to,omitzero"`
	Names []Name         `json:"names,omitempty"` // that lead to the address, the likeliest first
	// IsPlaceholder says that the address only stands for the first name.
	IsPlaceholder bool `json:"is_placeholder,omitempty"`
	// IsNeighbour says that the run reaches the address without a router.
	IsNeighbour bool `json:"is_neighbour,omitempty"`

	// Lookup is a name that the run cannot resolve. The one response has Addresses, IsProxied or neither.
	Lookup string `json:"lookup,omitempty"`

	// ListsSockets asks where the unix:// providers are, of all scopes. The one response has SocketPatterns and
	// HasConnectProvider.
	ListsSockets bool `json:"lists_sockets,omitempty"`
	// WatchesPorts asks for a response with Ports now, and for one more whenever they may have changed. The run
	// acknowledges each with an empty RunMessage. Set ListsSockets too, so that an older sidecar responds once.
	WatchesPorts bool `json:"watches_ports,omitempty"`
	// SocketPaths are set in place of To. They match such patterns, and all lead to the socket that the job has dialled.
	SocketPaths []string `json:"socket_paths,omitempty"`
}

// Name is a host that the job may mean by an address.
type Name struct {
	// Spellings has the name in lower case. If it ends in a search domain, it follows once more without that.
	Spellings []string `json:"spellings"`
	// IsLookedUp says that the job has asked for this name. Other names are from the hosts file.
	IsLookedUp bool `json:"is_looked_up,omitempty"`
	// IsForeign says that the owner of the name decides where it leads, and not this machine.
	IsForeign bool `json:"is_foreign,omitempty"`
}

// ConnectStep is what a ConnectResponse reports.
type ConnectStep string

// The run answers these two with SendSocket. For a unix:// provider, it connects the new socket itself.
const (
	NeedsSocket ConnectStep = "needs-socket" // the sidecar dials with a new socket of the run's network
	Connected   ConnectStep = "connected"    // the provider has accepted; the sidecar takes the job's connection
)

// Forwarded follows Connected. The stream then lasts as long as the connection.
const Forwarded ConnectStep = "forwarded"

// Only a connection to a unix socket has these. Its stream also lasts as long as its containers, and the run kills
// those that have not ended when the stream does.
const (
	Drained         ConnectStep = "drained"          // the connection has ended, or a flush is complete
	ContainerBegins ConnectStep = "container-begins" // the job is about to start Container in the foreground
	ContainerEnded  ConnectStep = "container-ended"
)

// These end the stream. The first four are what the network has said. A later release may add some: treat
// them as Rejected.
const (
	Refused            ConnectStep = "refused"
	HostUnreachable    ConnectStep = "host-unreachable"
	NetworkUnreachable ConnectStep = "network-unreachable"
	Unanswered         ConnectStep = "unanswered"
	Unlisted           ConnectStep = "unlisted" // no provider has this host and port
	Rejected           ConnectStep = "rejected"
)

// ConnectResponse is a message of the sidecar.
type ConnectResponse struct {
	Step   ConnectStep `json:"step,omitempty"`
	Target string      `json:"target,omitempty"` // host:port or a path, as the sidecar understands it
	Text   string      `json:"text,omitempty"`   // for users: how it is fenced, or why it has failed

	Addresses []netip.Addr `json:"addresses,omitempty"`  // that the sidecar finds for the name of a Lookup
	IsProxied bool         `json:"is_proxied,omitempty"` // an HTTP proxy resolves that name

	SocketPatterns []string `json:"socket_patterns,omitempty"` // for filepath.Glob
	Container      string   `json:"container,omitempty"`       // its id
	// HasConnectProvider says that a lease of the job may use a connect:// provider. Peer 0.5: it never says so.
	HasConnectProvider bool `json:"has_connect_provider,omitempty"`

	Ports *PortList `json:"ports,omitempty"`
}

// PortList has the paths in the labels of devices. The run resolves them, because the sidecar may see another /dev.
type PortList struct {
	// Devices has them by scope, for each device that the node may hold. It is nil if the sidecar does not know them.
	Devices map[string][]string `json:"devices"`
	Own     []string            `json:"own,omitempty"` // of the devices that the job holds
}

// RunMessage is what the run sends after its request.
type RunMessage struct {
	// Flush asks the sidecar to end the stream, or to send Drained, as soon as the provider has all that the job
	// has sent.
	Flush bool `json:"flush,omitempty"`
	// Failure says why the run has no socket for NeedsSocket. Each other message comes with a socket.
	Failure string `json:"failure,omitempty"`
}
