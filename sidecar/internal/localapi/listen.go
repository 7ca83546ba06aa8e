package localapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/joblisten"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file takes the sockets on which the sidecar listens in the network namespace of a job. Package
// jobnet describes the exchange.

const (
	// offerTimeout is how long a caller may take to pass its sockets.
	offerTimeout = time.Minute
	// offerDescriptors is how many descriptors a request has.
	offerDescriptors = 2
)

var errForeignAddress = errors.New("the address is not one of this hold")

// handleListen hijacks the connection, because net/http would drop the descriptors.
func (v *service) handleListen(w http.ResponseWriter, r *http.Request, callers *connections) {
	if r.Header.Get("Upgrade") != jobnet.Protocol {
		w.Header().Set("Upgrade", jobnet.Protocol)
		http.Error(w, "this path is for the client libraries", http.StatusUpgradeRequired)
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusHTTPVersionNotSupported)
		return
	}
	defer callers.onConnState(conn, http.StateClosed)
	defer conn.Close()
	local, ok := conn.(epipeIgnoringConn)
	if !ok {
		return
	}
	// The errors of these two show at the read.
	_ = conn.SetDeadline(v.s.cfg.Clock.Now().Add(offerTimeout + v.s.cfg.MaxPause))
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+jobnet.Protocol+"\r\n\r\n")
	response := jobnet.Accepted
	if err := v.receiveOffer(r.Context(), local); err != nil {
		response = err.Error()
	}
	_, _ = io.WriteString(conn, response) // the caller may be gone
}

func (v *service) receiveOffer(ctx context.Context, conn epipeIgnoringConn) error {
	text, oob := make([]byte, jobnet.MaxMessage), make([]byte, unix.CmsgLen(4*offerDescriptors)) // the kernel closes further ones
	n, oobn, _, _, err := conn.ReadMsgUnix(text, oob)
	if err != nil {
		return err
	}
	var fds []int
	if messages, _ := unix.ParseSocketControlMessage(oob[:oobn]); len(messages) > 0 {
		fds, _ = unix.ParseUnixRights(&messages[0]) // none after an error
	}
	for _, fd := range fds {
		defer unix.Close(fd)
	}
	if len(fds) != offerDescriptors {
		return joblisten.ErrWrongSocket
	}
	var request jobnet.Request
	if err := json.Unmarshal(text[:n], &request); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	key, term, err := v.findCallerTerm(ctx, request.HoldKey)
	if err != nil {
		return err
	}
	if !slices.Contains(control.ParseAddresses(v.listAddresses(key)), request.Address) {
		return errForeignAddress
	}
	return v.s.cfg.ListenForJob(key, joblisten.Offer{Address: request.Address, Namespace: request.Namespace, UID: term.UID, TCP: fds[0], Diag: fds[1]})
}

func (v *service) listAddresses(key ownership.Key) []string {
	return append(slices.Collect(maps.Values(v.s.cfg.Addresses(key))), v.s.cfg.Proxy())
}
