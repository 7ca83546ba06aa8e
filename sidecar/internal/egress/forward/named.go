package forward

import (
	"bufio"
	"cmp"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file serves the connections that a confined job makes to the real names of providers. Its run turns
// each into a CONNECT request with the hold key, at the listener of the base URLs.

// orderNamed returns the providers that have a name on the network, in the order in which they are tried.
// One whose requests the sidecar reads comes first.
func orderNamed(raw, ofHTTP []Provider) []Provider {
	var read, opaque []Provider
	for _, p := range ofHTTP {
		p.anyAddress = true
		if p.Take != nil {
			read = append(read, p)
		} else {
			opaque = append(opaque, p)
		}
	}
	raw = slices.DeleteFunc(slices.Clone(raw), func(p Provider) bool {
		return p.Take != nil || strings.HasPrefix(p.URL, "unix://")
	})
	named := slices.Concat(read, raw, opaque)
	slices.SortStableFunc(named, comparePrecision)
	return named
}

// listNamed returns those that a hold may use, and those of other scopes, each with a connect:// URL.
func (f *Forwarder) listNamed(t ownership.Term) (own, others []Provider) {
	for _, p := range f.named {
		if !p.Scopes.Admit(t.Scope) {
			_, address, _ := strings.Cut(p.URL, "://") // one with a placeholder matches no host
			p.URL = ConnectURL(address)
			others = append(others, p)
			continue
		}
		if !p.isForConnect() {
			_, address, err := p.dialAddress(t)
			if err != nil { // openListeners has logged it
				continue
			}
			p.URL, p.anyAddress = ConnectURL(address), true
		}
		own = append(own, p)
	}
	return own, others
}

// ConnectURL returns the URL of a provider for CONNECT requests to host:port, in its canonical form.
func ConnectURL(address string) string {
	if host, port, err := parseConnectTarget(address); err == nil {
		address = net.JoinHostPort(host, strconv.Itoa(port))
	}
	return connectScheme + address
}

// Hosts lists the real addresses of the providers of a hold, as host:port or *.domain:port.
func (f *Forwarder) Hosts(key ownership.Key) []string {
	var hosts []string
	own, _ := f.listNamed(f.cfg.Gate.Term(key))
	for _, p := range own {
		hosts = append(hosts, strings.TrimPrefix(p.URL, connectScheme))
	}
	return hosts
}

// ServeNamed takes over the connection of a CONNECT request for one of Hosts.
func (f *Forwarder) ServeNamed(w http.ResponseWriter, r *http.Request) {
	c, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, "CONNECT needs HTTP/1.1", http.StatusBadRequest)
		return
	}
	tcp, isTCP := c.(tcpConn)
	if !isTCP || buffered.Reader.Buffered() > 0 { // a run waits for the response
		c.Close()
		return
	}
	key, _ := ownership.ParseKey(r.Header.Get(control.HoldKeyHeader)) // no hold has the zero key
	t, refused := f.cfg.Gate.AdmitRead(key)
	to := destination{key: key, scope: t.Scope, uid: t.UID, provider: ProxyName, network: "tcp", isConnect: true, isNamed: true}
	if refused == nil {
		refused = to.checkCallerUser(tcp)
	} else {
		refused = f.explainEndedHold(tcp, key, refused)
	}
	if refused == nil {
		to.targets, to.others = f.listNamed(t)
		refused = to.selectTarget(r.RequestURI)
	}
	if refused != nil {
		f.recordAndReject(tcp, to, refused)
		return
	}
	f.serveInBackground(bufferedConn{tcpConn: tcp, read: bufio.NewReader(tcp)}, to)
}

// formatFencingHeader tells a run how a connection is fenced. It returns "" for other callers.
func (w destination) formatFencingHeader() string {
	how := "each connection is fenced"
	switch {
	case !w.isNamed:
		return ""
	case w.take != nil:
		how = "each request is fenced"
	case w.isReadOnly:
		how = "not fenced, because it is read_only"
	}
	return control.FencingHeader + ": provider " + w.provider + ", " + how + "\r\n"
}

// checkMayPassUnread rejects a raw connection to a provider whose requests the sidecar has to read.
func (p Provider) checkMayPassUnread() *gate.Refusal {
	if p.SkippedCheck == "" {
		return nil
	}
	return &gate.Refusal{
		Code:   gate.CodeRouteDenied,
		Detail: "the sidecar cannot read TLS to provider " + p.Name + ", and would skip " + p.SkippedCheck + ". Set `intercept: true` for it, or use its base URL",
	}
}

// explainEndedHold returns the refusal that names the end of a hold, if the caller is its user, and else noHold.
func (f *Forwarder) explainEndedHold(caller socketConn, key ownership.Key, noHold *gate.Refusal) *gate.Refusal {
	mayUse := func(holder uint32) bool { return destination{uid: holder}.checkCallerUser(caller) == nil }
	return cmp.Or(egress.CheckEndedFor(f.cfg.Gate, key, mayUse), noHold)
}
