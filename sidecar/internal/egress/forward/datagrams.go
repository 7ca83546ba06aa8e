package forward

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// This file sends the datagrams of a job under the default fence, with a socket of its run. The run could be paused
// between a check and its send, and only the sidecar has a watchdog for that. A datagram is no effect. While it may not
// leave, it waits in the run, and so outlasts a restart of the sidecar.

const (
	// maxSendAttempts allows for a full socket, and for errors about earlier datagrams, which a later send reports (udp(7)).
	maxSendAttempts = 10
	fullSocketPause = time.Millisecond
)

// serveDatagrams returns at the end of the stream. A stop of the sidecar still responds to what it has sent, because
// the run would send that twice.
func (f *Forwarder) serveDatagrams(run *jobnet.Stream, uid uint32, r jobnet.ConnectRequest) {
	defer context.AfterFunc(f.ending, func() { _ = run.CloseRead() })() // it may be closed
	for {
		var d jobnet.Datagrams
		socket, err := run.ReceiveWithSocket(&d)
		if err != nil {
			return
		}
		responded := make(chan error)
		isServed := f.start(func() { responded <- run.Send(toDatagramsResponse(f.sendDatagrams(uid, r, d, socket))) })
		isOpen := isServed && <-responded == nil
		socket.Close()
		if !isOpen {
			return
		}
	}
}

func toDatagramsResponse(sent int, err error) jobnet.DatagramsResponse {
	response := jobnet.DatagramsResponse{Sent: sent}
	refused, isRefused := errors.AsType[*gate.Refusal](err)
	isAboutEarlierOne := errors.Is(err, unix.ECONNREFUSED)
	mayPassLater := isRefused || isSocketFull(err)
	switch {
	case isRefused && refused.Code != gate.CodeUncertain:
		response.Failure = refused.Detail
	case err != nil && !mayPassLater && !isAboutEarlierOne:
		response.Failure = err.Error()
	}
	return response
}

func isSocketFull(err error) bool { return errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ENOBUFS) }

// sendDatagrams may return a *gate.Refusal.
func (f *Forwarder) sendDatagrams(uid uint32, r jobnet.ConnectRequest, d jobnet.Datagrams, socket *os.File) (sent int, _ error) {
	if err := jobnet.CheckUDPSocket(socket, d.To.Addr()); err != nil {
		return 0, err
	}
	w, refused := f.findDatagramDestination(uid, r, d)
	if refused != nil {
		return 0, refused
	}
	permit, refused := f.newCall(w).Admit()
	if refused != nil {
		return 0, refused
	}
	defer permit.Done()
	if f.cfg.Gate.PrecedesLoss(w.hold.Key, d.SentAt) {
		return 0, errors.New("the job has lost a lease while that waited")
	}
	defer f.guardDeadline(f.ending, permit, func() {}).Release() // for its watchdog
	for _, payload := range d.Payloads {
		if err := f.sendDatagram(permit, socket, d.To, payload); err != nil {
			return sent, err
		}
		sent++
	}
	return sent, nil
}

// findDatagramDestination refuses the host and port of a provider, because its rules are for connections.
func (f *Forwarder) findDatagramDestination(uid uint32, r jobnet.ConnectRequest, d jobnet.Datagrams) (destination, *gate.Refusal) {
	holds, refused := f.findJobHolds(uid, r.HoldKeys)
	if refused != nil {
		return destination{}, refused
	}
	r.Dial = &jobnet.DialRequest{To: d.To, Names: d.Names, IsPlaceholder: d.IsPlaceholder}
	target, refused := f.newJobTarget(f.ending, holds, r)
	if refused != nil {
		return destination{}, refused
	}
	readings := target.readAll()
	for _, reading := range readings {
		if reading.refused != nil {
			return destination{}, reading.refused
		}
		if !reading.dest.provider.isAnyHost() {
			why := fmt.Sprintf("provider %s has this host and port, and is fenced only over TCP. Use TCP, or another port", reading.dest.provider.Name)
			return destination{}, &gate.Refusal{Code: gate.CodeRouteDenied, Detail: why}
		}
	}
	return readings[0].dest, nil
}

func (f *Forwarder) sendDatagram(permit *egress.Permit, socket *os.File, to netip.AddrPort, payload []byte) (err error) {
	for range maxSendAttempts {
		if refused := permit.Check(); refused != nil {
			return refused
		}
		err = jobnet.WithFD(socket, func(fd int) error { return unix.Sendto(fd, payload, unix.MSG_DONTWAIT, jobnet.ToSockaddr(to)) })
		if err == nil {
			return nil
		}
		if isSocketFull(err) {
			_ = clock.Wait(f.ending, f.cfg.Clock, fullSocketPause) // the attempts end either way
		}
	}
	return err
}
