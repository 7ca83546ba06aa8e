package jobnet

import (
	"net/netip"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// The words of the upgrade for a SendDatagramsRequest. Peer 0.9: it lacks the path, and would take the request for a
// bad DialRequest.
const (
	DatagramsPath     = "/datagrams"
	DatagramsProtocol = "forgeyard-datagrams"
)

// SendDatagramsRequest begins a stream on which the run sends Datagrams, each with a UDP socket. The sidecar sends a
// DatagramsResponse for each.
type SendDatagramsRequest struct{}

// Datagrams are those of one socket of the job to one address, in their order.
type Datagrams struct {
	To netip.AddrPort `json:"to"`
	// SentAt is when the job has sent the first one.
	SentAt boottime.Instant `json:"sent_at"`
	// Names and IsPlaceholder are as in a DialRequest.
	Names         []Name   `json:"names,omitempty"`
	IsPlaceholder bool     `json:"is_placeholder,omitempty"`
	Payloads      [][]byte `json:"payloads"`
}

// DatagramsResponse says how many were sent. The run offers the others again, unless there is a Failure.
type DatagramsResponse struct {
	Sent    int    `json:"sent"`
	Failure string `json:"failure,omitempty"` // for users
}
