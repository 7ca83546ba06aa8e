//go:build linux

package confine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

// This file reaches providers through a sidecar of release 0.4. That takes a CONNECT request for a name, and
// the run copies the data. It knows only the ports in Hold.Hosts, and gives a job nothing of its machine.

// maxRefusalBytes bounds the sidecar's reason for a refusal.
const maxRefusalBytes = 4 << 10

// findHold returns the first hold with a provider at this host and port, or nil. One that has the very name
// comes before any pattern, because its provider may have checks. The empty port stands for all.
func (n *Network) findHold(host, port string) (_ *Hold, isExact bool) {
	var byPattern *Hold
	for i, hold := range n.cfg.Holds {
		for _, listed := range hold.Hosts {
			listedHost, listedPort, _ := net.SplitHostPort(listed)
			suffix, isPattern := strings.CutPrefix(listedHost, "*")
			switch {
			case port != "" && port != listedPort:
			case listedHost == host:
				return &n.cfg.Holds[i], true
			case isPattern && strings.HasSuffix(host, suffix):
				byPattern = cmp.Or(byPattern, &n.cfg.Holds[i])
			}
		}
	}
	return byPattern, false
}

// hasLegacyProviderForAnyHost finds connect://* in the hosts of the holds. Peer 0.5: it sends no HasConnectProvider.
func (n *Network) hasLegacyProviderForAnyHost() bool {
	isAnyHost := func(listed string) bool { return strings.HasPrefix(listed, "*:") }
	return slices.ContainsFunc(n.cfg.Holds, func(h Hold) bool { return slices.ContainsFunc(h.Hosts, isAnyHost) })
}

func (n *Network) hasHostName(name string) bool {
	hold, _ := n.findHold(name, "")
	return hold != nil
}

// listHostsWithProvider returns the names of a request that have a provider, the exact ones first. The address
// counts if it is listed, or if no name does.
func (n *Network) listHostsWithProvider(r jobnet.ConnectRequest) []string {
	var exact, byPattern []string
	add := func(host string) {
		if hold, isExact := n.findHold(host, strconv.Itoa(int(r.To.Port()))); isExact {
			exact = append(exact, host)
		} else if hold != nil && !r.To.Addr().IsLoopback() {
			byPattern = append(byPattern, host)
		}
	}
	for _, name := range r.Names {
		for _, spelling := range name.Spellings {
			add(spelling)
		}
	}
	if len(exact)+len(byPattern) == 0 {
		add(r.To.Addr().String())
	}
	return append(exact, byPattern...)
}

func (n *Network) connectThroughOlderSidecar(a attempt, r jobnet.ConnectRequest, onAdmit func()) {
	hosts := n.listHostsWithProvider(r)
	if len(hosts) == 0 {
		n.explainer.explainUnlisted(a, n.names.describeAddress(a.to))
		n.handshaker.refuse(a)
		return
	}
	var sidecar *net.TCPConn
	if len(r.Names) <= 1 || len(hosts) == 1 { // else only the greeting tells the names apart
		sidecar = n.requestTunnel(n.ctx, hosts[0], a.to.Port())
		if sidecar == nil {
			n.handshaker.refuse(a)
			return
		}
	}
	onAdmit()
	job, err := n.handshaker.admitConn(n.relay.ctx, a)
	if err != nil { // it has given up, or sends its SYN again
		if sidecar != nil {
			sidecar.Close()
		}
		return
	}
	n.relay.serveAdmitted(job, func() *net.TCPConn {
		if sidecar != nil {
			return sidecar
		}
		return n.requestTunnel(n.relay.ctx, n.chooseByGreeting(job, hosts), a.to.Port())
	})
}

func (n *Network) chooseByGreeting(job *net.TCPConn, hosts []string) string {
	_ = job.SetReadDeadline(n.cfg.Clock.Now().Add(jobnet.GreetingTimeout)) // a closed socket fails in the read
	defer job.SetReadDeadline(time.Time{})
	if greeted := jobnet.PeekServerName(job); slices.Contains(hosts, greeted) {
		return greeted
	}
	return hosts[0]
}

// requestTunnel returns nil after a failure, which is in the log then.
func (n *Network) requestTunnel(ctx context.Context, host string, port uint16) *net.TCPConn {
	hold, _ := n.findHold(host, strconv.Itoa(int(port)))
	target := net.JoinHostPort(host, strconv.Itoa(int(port)))
	c, err := new(net.Dialer).DialContext(ctx, "tcp", hold.Proxy)
	var fencing string
	if err == nil {
		fencing, err = sendConnect(ctx, c, target, hold.Key)
	}
	if err == nil {
		n.noteReached(jobnet.ConnectResponse{Target: target, Text: fencing})
		return c.(*net.TCPConn)
	}
	if c != nil {
		c.Close()
	}
	if ctx.Err() == nil {
		n.explainer.explainRefusal(target, err.Error())
	}
	return nil
}

// sendConnect returns how the connection is fenced, or the reason of a refusal as an error.
func sendConnect(ctx context.Context, c net.Conn, target, key string) (fencing string, _ error) {
	header := http.Header{}
	header.Set(control.HoldKeyHeader, key)
	response, err := httptunnel.Request(ctx, c, target, header)
	if err != nil {
		return "", err
	}
	if response.StatusCode == http.StatusOK {
		return response.Header.Get(control.FencingHeader), nil
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	reason, _ := io.ReadAll(io.LimitReader(response.Body, maxRefusalBytes)) // the status is left
	return "", errors.New(cmp.Or(strings.TrimSpace(string(reason)), response.Status))
}
