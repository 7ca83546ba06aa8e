package forward

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// way is how the sidecar reaches what a confined job has dialled.
type way int

const (
	byAddress        way = iota // the provider allows the address as such
	byCheckedAddress            // if the sidecar finds that address for the name too, and otherwise by the name
	byName                      // the address means nothing, or an HTTP proxy resolves the name
	fromJobNetwork              // with a socket that the run has made
	withJobRights               // with a unix socket that the run has connected
)

// jobRoute is the part of a destination that only confined jobs have.
type jobRoute struct {
	key     ownership.Key    // of the first hold of its run
	holds   []ownership.Term // of the job; nil for a unix socket
	address netip.AddrPort   // that the job has dialled
	way     way
	run     *jobCaller // nil until the destination is used
}

// dialForJob ends early if the job gives up.
func (w destination) dialForJob(ctx context.Context, control socketControl) (socketConn, error) {
	ctx, cancel := lookup.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(w.job.run.ctx, cancel)()
	switch w.job.way {
	case byAddress:
		return w.dialFromSidecar(ctx, w.job.address.String(), control)
	case byCheckedAddress:
		return w.dialCheckedAddress(ctx, control)
	case fromJobNetwork:
		return w.dialFromJobNetwork(ctx, control)
	case withJobRights:
		return w.dialWithJobRights(ctx)
	case byName:
	}
	return w.dialFromSidecar(ctx, w.address, control)
}

// dialCheckedAddress does not trust the run that a name has an address. The sidecar may have rights on the
// network that the job has not.
func (w destination) dialCheckedAddress(ctx context.Context, control socketControl) (socketConn, error) {
	host, _, _ := net.SplitHostPort(w.address) // chooseProvider has joined it

	// Go ignores `options no-aaaa`, so a lookup of both families would wait for queries that a firewall drops.
	addresses, err := lookup.Addresses(ctx, string(familyOf(w.job.address.Addr())), host)
	if err != nil {
		// If the name has an address of the other family, the job must not choose one.
		addresses, err = lookup.Addresses(ctx, "ip", host)
	}
	if slices.Contains(addresses, w.job.address.Addr()) {
		return w.dialFromSidecar(ctx, w.job.address.String(), control)
	}
	if err == nil { // some name servers give each lookup other addresses
		return w.dialFromSidecar(ctx, w.address, control)
	}
	if lookup.IsTimeout(err) {
		return nil, err // a slow lookup must not let the job choose the address
	}
	if !lookup.IsNotFound(err) && w.mayBeAddressOfOthers() {
		return nil, err // a caching name server reports a slow lookup as a failure
	}
	// Only the network of the job knows the name, as in a pod.
	if err := w.checkDialedAddress(w.job.address.String()); err != nil {
		return nil, err
	}
	return w.dialFromJobNetwork(ctx, control)
}

// mayBeAddressOfOthers reports whether the address that the job has dialled may belong to a listed host that it
// must not reach.
func (w destination) mayBeAddressOfOthers() bool {
	at := w.job.address
	readings := w.tables.addresses.addAddressReadings([]reading{{dest: w}}, w.job.holds, at.Addr().String(), int(at.Port()))
	return findStrictest(readings).refused != nil
}

func (w destination) dialFromJobNetwork(ctx context.Context, control socketControl) (socketConn, error) {
	socket, err := w.job.run.requestTCPSocket(ctx, jobnet.NeedsSocket)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	if err := control(w.network, w.job.address.String(), raw); err != nil {
		return nil, err
	}
	if err := jobnet.Connect(ctx, socket, w.job.address); err != nil {
		return nil, err
	}
	return jobnet.ToConn[*net.TCPConn](socket)
}

func (w destination) dialWithJobRights(ctx context.Context) (socketConn, error) {
	c, err := w.job.run.requestUnixSocket(ctx, jobnet.NeedsSocket)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// classifyDialError returns what the job's own connect would have found.
func classifyDialError(err error) jobnet.ConnectStep {
	_, isOfProxy := errors.AsType[*httptunnel.Error](err)
	_, isOfLookup := errors.AsType[*net.DNSError](err)
	op, isOfSocket := errors.AsType[*net.OpError](err)
	switch {
	case isOfProxy || isOfLookup || !isOfSocket:
		return jobnet.Rejected
	case errors.Is(err, unix.ECONNREFUSED):
		return jobnet.Refused
	case errors.Is(err, unix.EHOSTUNREACH):
		return jobnet.HostUnreachable
	case errors.Is(err, unix.ENETUNREACH):
		return jobnet.NetworkUnreachable
	case op.Timeout():
		return jobnet.Unanswered
	}
	return jobnet.Rejected
}
