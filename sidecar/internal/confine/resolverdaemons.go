//go:build linux

package confine

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// glibc asks resolver daemons over unix sockets, which a network namespace does not hide. The run would then
// not learn which name an address stands for.

const (
	// nscdSocket is hidden. nscd is only a cache, and glibc does without it.
	nscdSocket = "/var/run/nscd/socket"
	// resolvedSocket leads through the run. systemd-resolved may know names that resolv.conf does not lead to.
	resolvedSocket = "/run/systemd/resolve/io.systemd.Resolve"

	// maxVarlinkBytes bounds a message to or from systemd-resolved.
	maxVarlinkBytes = 1 << 20
)

// mountForResolvers runs in the namespace.
func (m mounter) mountForResolvers(run runConn) error {
	var errs []error
	if isSocket(nscdSocket) {
		errs = append(errs, m.hideFile(nscdSocket))
	}
	if isSocket(resolvedSocket) {
		l, err := m.mountListener(resolvedSocket)
		if err == nil {
			err = run.pass(resolvedRequest, l)
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the run does not see the lookups that a resolver daemon answers, so it may not find the provider of a name: %w", err)
	}
	return nil
}

// serveResolved passes one connection on to the daemon. The messages are JSON, and end with a zero byte (varlink.org).
func (r *resolver) serveResolved(job net.Conn) {
	daemon, err := new(net.Dialer).DialContext(r.ctx, "unix", resolvedSocket)
	if err != nil { // the client then asks the next source in nsswitch.conf
		return
	}
	defer daemon.Close()
	defer context.AfterFunc(r.ctx, func() { daemon.Close() })()
	var asked atomic.Pointer[string] // clients wait for the reply to one call before they send the next
	r.running.Go(func() {
		defer daemon.Close()
		copyMessages(daemon, job, func(call []byte) []byte {
			asked.Store(new(parseResolveCall(call)))
			return call
		})
	})
	copyMessages(job, daemon, func(reply []byte) []byte {
		if host := asked.Load(); host != nil && *host != "" {
			return r.noteResolveReply(*host, reply)
		}
		return reply
	})
}

func copyMessages(to io.Writer, from io.Reader, change func([]byte) []byte) {
	messages := bufio.NewScanner(from)
	messages.Buffer(nil, maxVarlinkBytes)
	messages.Split(func(data []byte, _ bool) (int, []byte, error) {
		if message, _, isWhole := bytes.Cut(data, []byte{0}); isWhole {
			return len(message) + 1, message, nil
		}
		return 0, nil, nil
	})
	for messages.Scan() {
		if _, err := to.Write(append(slices.Clip(change(messages.Bytes())), 0)); err != nil {
			return
		}
	}
}

// resolveMessage is a call of the method ResolveHostname, or its reply.
type resolveMessage struct {
	Method     string `json:"method,omitempty"`
	Error      string `json:"error,omitempty"`
	Parameters struct {
		Name      string            `json:"name"`
		Flags     uint64            `json:"flags"`
		Addresses []resolvedAddress `json:"addresses"`
	} `json:"parameters"`
}

type resolvedAddress struct {
	Family  int      `json:"family"`
	Address []uint16 `json:"address"` // its bytes, which JSON has as numbers
}

// parseResolveCall returns the host that a call asks for, or "".
func parseResolveCall(call []byte) string {
	var m resolveMessage
	if json.Unmarshal(call, &m) != nil || m.Method != "io.systemd.Resolve.ResolveHostname" || len(m.Parameters.Name) > maxHostBytes+1 {
		return ""
	}
	return strings.ToLower(strings.TrimSuffix(m.Parameters.Name, "."))
}

// noteResolveReply is noteResponse for the daemon.
func (r *resolver) noteResolveReply(host string, reply []byte) []byte {
	var m resolveMessage
	if json.Unmarshal(reply, &m) != nil {
		return reply
	}
	if m.Error != "" {
		if addresses := r.findElsewhere(host, false); len(addresses) > 0 {
			return buildResolveReply(host, addresses)
		}
		return reply
	}
	var addresses []netip.Addr
	for _, found := range m.Parameters.Addresses {
		if address, ok := found.parse(); ok {
			addresses = append(addresses, address)
		}
	}
	full := strings.ToLower(m.Parameters.Name)
	hasSearchDomain := strings.HasPrefix(full, host+".") && len(full) <= maxHostBytes
	if hasSearchDomain { // which the daemon has added itself
		r.names.rememberSpellings([]string{full, host}, addresses)
	} else {
		r.names.rememberLookup(host, addresses...)
	}
	return reply
}

func (a resolvedAddress) parse() (netip.Addr, bool) {
	var raw []byte
	for _, b := range a.Address {
		raw = append(raw, byte(b))
	}
	return netip.AddrFromSlice(raw)
}

func buildResolveReply(host string, addresses []netip.Addr) []byte {
	var m resolveMessage
	m.Parameters.Name = host
	for _, address := range addresses {
		found := resolvedAddress{Family: jobnet.Family(address)}
		for _, b := range address.AsSlice() {
			found.Address = append(found.Address, uint16(b))
		}
		m.Parameters.Addresses = append(m.Parameters.Addresses, found)
	}
	reply, _ := json.Marshal(m) // it has only plain values
	return reply
}
