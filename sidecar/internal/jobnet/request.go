package jobnet

import (
	"context"
	"net/netip"
)

// The words of the exchange on the local socket.
const (
	Path     = "/listen"
	Protocol = "forgeyard-listen"
	Accepted = "ok"
)

// MaxMessage bounds a Request and its response, in bytes.
const MaxMessage = 4096

// Request asks the sidecar to listen on an address of a hold in the namespace of the caller.
type Request struct {
	HoldKey   string         `json:"hold_key"`
	Address   netip.AddrPort `json:"address"`
	Namespace uint64         `json:"network_namespace"` // as Namespace returns it
}

// The words of the exchange for a file of package storedrelease.
const (
	ReleaseFilePath     = "/release-file"
	ReleaseFileProtocol = "forgeyard-release-file"
)

// ReleaseFileRequest asks for that file. The response is an empty message with its descriptor.
type ReleaseFileRequest struct {
	HoldKey string `json:"hold_key"`
}

// The words of the exchange in which a run says whether it could confine its command.
const (
	ConfinementPath     = "/confinement"
	ConfinementProtocol = "forgeyard-confinement"
)

// ConfinementReport is for the health of the node. It gets no response.
type ConfinementReport struct {
	Error string `json:"error,omitempty"` // empty: the command is confined
}

// The words of the exchange in which a run says that its confined job gets a way around the sidecar.
const (
	BypassPath     = "/bypass"
	BypassProtocol = "forgeyard-bypass"
)

// BypassReport names a hold of that run.
type BypassReport struct {
	HoldKey string `json:"hold_key"`
}

// BypassResponse comes when the report is durable, or has failed.
type BypassResponse struct {
	Error string `json:"error,omitempty"`
}

// The words of the exchange in which a run leaves a socket for the sidecar to close. It gets no response.
const (
	DiscardPath     = "/discard"
	DiscardProtocol = "forgeyard-discard"
)

type extraDialKey struct{}

// IsExtraDial reports whether a connection to the sidecar is for one Request, beside that for all calls.
func IsExtraDial(ctx context.Context) bool { return ctx.Value(extraDialKey{}) != nil }
