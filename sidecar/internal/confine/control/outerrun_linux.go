package control

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// This file has the requests of a run inside a fenced job. Only a relay in the mode Fenced serves them.

// OuterRunRequest asks for an OuterRun in JSON.
const OuterRunRequest = "outer-run"

// SocketRequest and an IP address ask for a new TCP socket in the network of the relay's run. The request comes with a
// TCP socket of the caller, which shows that it may make one.
const SocketRequest = "socket "

// OuterRun describes the run whose network this process is in.
type OuterRun struct {
	Sidecar   string `json:"sidecar"`   // the absolute path of its socket
	Namespace uint64 `json:"namespace"` // of the sockets that NewSocket returns, as jobnet.Namespace has it
}

// AskForOuterRun blocks while that run is paused.
func AskForOuterRun(ctx context.Context) (outer OuterRun, _ error) {
	response, _, err := askRelay(ctx, OuterRunRequest)
	if err == nil {
		err = json.Unmarshal([]byte(response), &outer)
	}
	if err != nil {
		return outer, fmt.Errorf("ask the fenced run around this one for its sidecar: %w", err)
	}
	return outer, nil
}

// UsesSidecar reports whether the run has its holds at the sidecar with this socket.
func (o OuterRun) UsesSidecar(socket string) bool {
	own, ownErr := os.Stat(o.Sidecar)
	other, otherErr := os.Stat(socket)
	if ownErr != nil || otherErr != nil { // the sidecar restarts
		return o.Sidecar == socket
	}
	return os.SameFile(own, other)
}

// NewSocket returns a TCP socket that does not lead through the fence of the run. Only its sidecar may connect it.
func (o OuterRun) NewSocket(ctx context.Context, to netip.Addr) (*os.File, error) {
	sample, err := jobnet.NewTCPSocket(to)
	if err != nil {
		return nil, err
	}
	defer sample.Close()
	response, socket, err := askRelayWithSocket(ctx, SocketRequest+to.String(), sample)
	if err == nil && socket == nil {
		return nil, fmt.Errorf("the fenced run around this one has made no socket: %s", response)
	}
	return socket, err
}
