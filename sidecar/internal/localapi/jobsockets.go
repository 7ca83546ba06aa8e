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

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/joblisten"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file serves the requests in which a job passes sockets of its network namespace. Package jobnet
// describes them.

const (
	// offerTimeout is how long a caller may take to pass its sockets.
	offerTimeout = time.Minute
	// offerDescriptors is how many descriptors a request has.
	offerDescriptors = 2
)

var errForeignAddress = errors.New("the address is not one of this hold")

// upgrade is an exchange that leaves HTTP.
type upgrade struct {
	protocol string
	serve    func(context.Context, epipeIgnoringConn)
}

// serveUpgrade hijacks the connection, because net/http would drop the descriptors. It closes it after the exchange.
func (v *service) serveUpgrade(w http.ResponseWriter, r *http.Request, to upgrade, callers *connections) {
	if r.Header.Get("Upgrade") != to.protocol {
		w.Header().Set("Upgrade", to.protocol)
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
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+to.protocol+"\r\n\r\n")
	to.serve(r.Context(), local)
}

func (v *service) serveConfinementReport(_ context.Context, conn epipeIgnoringConn) {
	run := &jobnet.Stream{UnixConn: conn.UnixConn}
	var report jobnet.ConfinementReport
	if err := run.Receive(&report); err == nil {
		v.s.cfg.SetJobError(report.Error, v.s.cfg.Clock.Boot())
	}
}

// serveBypassReport does not respond while the sidecar stops, so that the run asks the next one.
func (v *service) serveBypassReport(ctx context.Context, conn epipeIgnoringConn) {
	run := &jobnet.Stream{UnixConn: conn.UnixConn}
	var report jobnet.BypassReport
	if err := run.Receive(&report); err != nil {
		return
	}
	key, _, err := v.findCallerTerm(ctx, report.HoldKey)
	if err == nil {
		err = v.s.cfg.Keeper.ReportBypass(ctx, key)
	}
	if errors.Is(err, keeper.ErrStopped) || ctx.Err() != nil {
		return
	}
	var response jobnet.BypassResponse
	if err != nil {
		response.Error = err.Error()
	}
	_ = run.Send(response) // the run asks again
}

// serveDiscard reads until the run has closed the stream. Receive closes the socket that comes with a message.
func (v *service) serveDiscard(_ context.Context, conn epipeIgnoringConn) {
	run := &jobnet.Stream{UnixConn: conn.UnixConn}
	for run.Receive(&struct{}{}) == nil {
	}
}

func (v *service) serveConnect(ctx context.Context, conn epipeIgnoringConn) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return
	}
	run := &jobnet.Stream{UnixConn: conn.UnixConn}
	request, err := run.ReceiveRequest()
	if err != nil {
		_ = run.Send(jobnet.ConnectResponse{Step: jobnet.Rejected, Text: "read the request: " + err.Error()}) // the caller may be gone
		return
	}
	_ = conn.SetDeadline(time.Time{}) // it is open
	v.s.cfg.ServeJob(run, peer.UID, request)
}

func (v *service) serveListen(ctx context.Context, conn epipeIgnoringConn) {
	response := jobnet.Accepted
	if err := v.receiveOffer(ctx, conn); err != nil {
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
