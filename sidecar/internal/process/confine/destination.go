//go:build linux

package confine

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

const (
	// greetingTimeout is how long a client may take to say which of the hosts at one address it wants.
	greetingTimeout  = 2 * time.Second
	maxGreetingBytes = 16 << 10
	// maxRefusalBytes bounds the sidecar's reason for a refusal.
	maxRefusalBytes = 4 << 10
)

// errExplained says that a connection is refused, and that the log has the reason.
var errExplained = errors.New("the connection was refused")

// dialProvider asks the sidecar for the provider at the address that the job has dialled.
func (r *relay) dialProvider(job *socket) (net.Conn, error) {
	to := job.LocalAddr().(*net.TCPAddr).AddrPort()
	to = netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	name := r.findDialledName(job, to)
	target := net.JoinHostPort(name, strconv.Itoa(int(to.Port())))
	hold := r.hosts.findHold(name, to.Port())
	if hold == nil {
		r.explainer.explainConnection(target)
		return nil, errExplained
	}
	c, err := new(net.Dialer).DialContext(r.ctx, "tcp", hold.Proxy)
	if err != nil {
		return nil, err
	}
	fencing, refusal, err := requestTunnel(r.ctx, c, target, hold.Key)
	if refusal != "" {
		r.explainer.sayOnce("refused providers", target+refusal, "the sidecar has refused a connection to "+target+": "+refusal)
		err = errExplained
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	r.reached.Store(target, fencing)
	return c, nil
}

// findDialledName returns the name that the job has resolved to an address. The hosts file and a resolver
// daemon give real addresses, which several names can share. It returns the address if it finds no provider.
func (r *relay) findDialledName(job *socket, to netip.AddrPort) string {
	dialled := r.hosts.describeAddress(to.Addr())
	isPlaceholder := dialled != to.Addr().String()
	if isPlaceholder || r.hosts.hasExactHost(dialled, to.Port()) {
		return dialled
	}
	exact := r.listExactNamesAt(to)
	if len(exact) == 1 {
		return exact[0]
	}
	// The first of these that has a provider counts, unless the job's greeting names another one.
	candidates := slices.Concat(exact, r.hosts.file[to.Addr()], []string{dialled})
	first := slices.IndexFunc(candidates, func(name string) bool { return r.hosts.findHold(name, to.Port()) != nil })
	mayBeExact := slices.ContainsFunc(r.hosts.hosts, func(h providerHost) bool { return h.port == to.Port() && !h.isPattern() })
	if first < 0 || mayBeExact {
		if greeted := r.readGreetedName(job, to); greeted != "" {
			return greeted
		}
	}
	if first < 0 {
		return dialled
	}
	return candidates[first]
}

// readGreetedName returns the name in the job's greeting, if a provider has it and it has that address.
func (r *relay) readGreetedName(job *socket, to netip.AddrPort) string {
	name := readServerName(peekGreeting(job, r.cfg.Clock.Now().Add(greetingTimeout)))
	if name == "" || r.hosts.findHold(name, to.Port()) == nil {
		return ""
	}
	if addresses, _ := r.lookUpOutside(name); !slices.Contains(addresses, to.Addr()) {
		return ""
	}
	return name
}

// listExactNamesAt returns the configured names that stand for a real address. It leaves out a name that has
// several in DNS, because the sidecar might dial another one than the job has chosen.
func (r *relay) listExactNamesAt(to netip.AddrPort) []string {
	var names []string
	for _, name := range r.hosts.file[to.Addr()] {
		if r.hosts.hasExactHost(name, to.Port()) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		return names
	}
	for _, h := range r.hosts.hosts {
		if h.port != to.Port() || h.isPattern() || slices.Contains(names, h.name) {
			continue
		}
		addresses, _ := r.lookUpOutside(h.name) // a name that does not resolve is not this one
		addresses = slices.DeleteFunc(addresses, func(a netip.Addr) bool { return a.Is4() != to.Addr().Is4() })
		if slices.Equal(addresses, []netip.Addr{to.Addr()}) {
			names = append(names, h.name)
		}
	}
	return names
}

// peekGreeting returns the first data of the job, and leaves it in the socket.
func peekGreeting(job *socket, deadline time.Time) []byte {
	raw, err := job.SyscallConn()
	if err != nil {
		return nil
	}
	_ = job.SetReadDeadline(deadline) // a closed socket fails in the read
	defer job.SetReadDeadline(time.Time{})
	greeting, n := make([]byte, maxGreetingBytes), 0
	_ = raw.Read(func(fd uintptr) bool { // some servers speak first
		n, _, err = unix.Recvfrom(int(fd), greeting, unix.MSG_PEEK)
		return !errors.Is(err, unix.EAGAIN)
	})
	return greeting[:max(n, 0)]
}

// readServerName returns the host that a greeting of HTTP or TLS names, or "".
func readServerName(greeting []byte) (name string) {
	if request, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(greeting))); err == nil {
		name = (&url.URL{Host: request.Host}).Hostname()
	} else {
		readName := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			name = hello.ServerName
			return nil, io.EOF
		}
		_ = tls.Server(recordedConn{data: bytes.NewReader(greeting)}, &tls.Config{GetConfigForClient: readName}).Handshake() // it always fails
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}

// recordedConn reads data, and drops what is written.
type recordedConn struct {
	net.Conn
	data io.Reader
}

func (c recordedConn) Read(b []byte) (int, error) { return c.data.Read(b) }

func (c recordedConn) Write(b []byte) (int, error) { return len(b), nil }

// requestTunnel sends CONNECT, and returns how the connection is fenced, or why the sidecar refuses it.
func requestTunnel(ctx context.Context, c net.Conn, target, key string) (fencing, refusal string, _ error) {
	header := http.Header{}
	header.Set(control.HoldKeyHeader, key)
	response, err := httptunnel.Request(ctx, c, target, header)
	if err != nil {
		return "", "", err
	}
	if response.StatusCode == http.StatusOK {
		return response.Header.Get(control.FencingHeader), "", nil
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	reason, _ := io.ReadAll(io.LimitReader(response.Body, maxRefusalBytes)) // the status is left
	return "", cmp.Or(strings.TrimSpace(string(reason)), response.Status), nil
}
