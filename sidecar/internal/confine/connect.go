//go:build linux

package confine

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// This file ends each connection that the job has begun as the sidecar's dial ends.

// serveAttempt returns when the connection has ended, or when its SYN is left without a response. The job's
// kernel then repeats it, and that is a new attempt.
func (n *Network) serveAttempt(a attempt, onAdmit func()) {
	switch {
	case a.isOnLoopback && !n.plan.Interface.isLocal(a.to.Addr()): // the job has added that address itself
		n.handshaker.refuse(a)
	case n.resolver.isServer(a.to):
		n.resolver.serveConnection(a, onAdmit)
	case a.isOnLoopback:
		n.serveClosedPort(a, onAdmit)
	default:
		n.inbound.updateSoon()
		n.askSidecar(a, onAdmit)
	}
}

// serveClosedPort is for a port of this machine on which the job did not listen.
func (n *Network) serveClosedPort(a attempt, onAdmit func()) {
	release, isMirrored := n.inbound.reservePort(a.to)
	defer release()
	if isMirrored { // the job has begun to listen since, and nothing else does
		n.handshaker.refuse(a)
		return
	}
	n.inbound.updateSoon()
	n.askSidecar(a, func() {
		release()
		onAdmit()
	})
}

func (n *Network) askSidecar(a attempt, onAdmit func()) {
	dial := jobnet.DialRequest{To: a.to, IsNeighbour: a.isOnLoopback || isNeighbour(a.to.Addr())}
	dial.Names, dial.IsPlaceholder = n.names.listNames(a.to.Addr())
	if n.cfg.Mode == control.Fenced { // the sidecar needs one for most connections
		dial.Socket, _ = n.newSocketForAttempt(a) // without one, it asks
	}
	stream, err := n.sidecar.sendDial(n.ctx, dial)
	if errors.Is(err, jobnet.ErrOlderSidecar) { // it was downgraded during the job
		n.explainer.explainRefusal(n.names.describeAddress(a.to), err.Error())
		n.handshaker.refuse(a)
		return
	}
	if err == nil {
		c := &dialogue{Network: n, attempt: a, stream: stream, onAdmit: onAdmit}
		err = c.run()
	}
	if err != nil && n.ctx.Err() == nil {
		n.explainer.explainDelay(n.names.describeAddress(a.to), err)
	}
}

// dialogue is the exchange with the sidecar about one attempt.
type dialogue struct {
	*Network
	attempt attempt
	stream  *jobnet.Stream
	onAdmit func()

	hasEnded bool // the sidecar has sent the step Ended

	mu         sync.Mutex
	isAdmitted bool // the job may have sent something; only run changes it
}

// run returns an error if the job's SYN is still held because of a failure of the sidecar or of this process.
func (d *dialogue) run() error {
	defer context.AfterFunc(d.relay.ctx, func() { d.stream.Close() })()
	stopFlush := context.AfterFunc(d.ctx, d.flushOrGiveUp)
	err := d.followSteps()
	isJobRunning := stopFlush()
	if d.hasEnded && isJobRunning {
		d.sidecar.keepStream(d.stream)
	} else {
		d.stream.Close()
	}
	return err
}

func (d *dialogue) followSteps() error {
	for {
		var response jobnet.ConnectResponse
		err := d.stream.Receive(&response)
		if err != nil && d.isAdmitted {
			return nil
		}
		if err != nil {
			return err
		}
		switch response.Step {
		case jobnet.NeedsSocket:
			err = d.sendOwnSocket()
		case jobnet.Connected:
			err = d.sendJobSocket()
		case jobnet.Forwarded:
			d.noteReached(response)
		case jobnet.Ended:
			d.hasEnded = true
			return nil
		default:
			d.endAttempt(response)
			return nil
		}
		if hasJobGivenUp(err) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func hasJobGivenUp(err error) bool {
	return errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, unix.ECONNRESET) || errors.Is(err, errSupervisorEnded)
}

// flushOrGiveUp is for the end of the job.
func (d *dialogue) flushOrGiveUp() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isAdmitted {
		_ = d.stream.SendFlush() // the connection may have ended
	} else {
		d.stream.Close()
	}
}

// newOwnSocket returns one of the network that the job would have without a run.
func (n *Network) newOwnSocket(to netip.Addr) (*os.File, error) {
	if n.cfg.Outer != nil {
		return n.cfg.Outer.NewSocket(n.ctx, to)
	}
	return jobnet.NewTCPSocket(to)
}

// newSocketForAttempt is newOwnSocket with the user who has begun the connection.
func (n *Network) newSocketForAttempt(a attempt) (socket *os.File, _ error) {
	err := callAsUser(n.diag.findConnectionOwner(a.flow), func() (err error) {
		socket, err = n.newOwnSocket(a.to.Addr())
		return err
	})
	return socket, err
}

// isUnusedOutside reports whether nothing listens on an address in the network of newOwnSocket.
func (n *Network) isUnusedOutside(at netip.AddrPort) bool {
	socket, err := n.newOwnSocket(at.Addr())
	if err != nil {
		return false
	}
	defer socket.Close()
	return jobnet.IsUnused(socket, at)
}

func (d *dialogue) sendOwnSocket() error {
	socket, err := d.newSocketForAttempt(d.attempt)
	if err != nil {
		return err
	}
	return d.stream.SendSocket(socket)
}

func (d *dialogue) sendJobSocket() error {
	d.mu.Lock()
	d.isAdmitted = true
	d.mu.Unlock()
	d.onAdmit()
	socket, err := d.handshaker.admit(d.relay.ctx, d.attempt)
	if err != nil {
		return err
	}
	return d.stream.SendSocket(socket)
}

// endAttempt passes on what the network has said. The log tells only of what the job would not find unconfined.
func (d *dialogue) endAttempt(r jobnet.ConnectResponse) {
	isOfNetwork := slices.Contains([]jobnet.ConnectStep{jobnet.Refused, jobnet.HostUnreachable, jobnet.NetworkUnreachable, jobnet.Unanswered}, r.Step)
	mayLackProxy := d.cfg.HasRemovedProxy && !d.attempt.isOnLoopback
	switch {
	case r.Step == jobnet.Unlisted:
		d.explainer.explainUnlisted(d.attempt, r.Target)
	case !isOfNetwork || d.isAdmitted || mayLackProxy:
		d.explainer.explainRefusal(r.Target, r.Text)
	}
	if d.isAdmitted { // the sidecar resets it
		return
	}
	switch r.Step {
	case jobnet.Unanswered:
	case jobnet.HostUnreachable:
		d.handshaker.reportUnreachable(d.attempt, hostUnreachable())
	case jobnet.NetworkUnreachable:
		d.handshaker.reportUnreachable(d.attempt, networkUnreachable())
	default:
		d.handshaker.refuse(d.attempt)
	}
}

// maxReached bounds the lines of ListReachedHosts.
const maxReached = 1000

func (n *Network) noteReached(r jobnet.ConnectResponse) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.reached) < maxReached {
		n.reached[r.Target] = r.Text
	}
}

// ListReachedHosts returns a line for each host that the job has reached under its real name, with how its
// connections were fenced.
func (n *Network) ListReachedHosts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var lines []string
	for target, fencing := range n.reached {
		lines = append(lines, target+": "+fencing)
	}
	slices.Sort(lines)
	return lines
}
