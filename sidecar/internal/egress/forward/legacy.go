package forward

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Caller 0.4: its confined run listens on the ports of Hosts, and turns each connection into a CONNECT request with
// the hold key, at the listener of the base URLs. Later runs use only the names in Hosts.

// listUsualPorts returns those that Hosts gives to anyHostURL: of ssh, HTTP, rsync, git, the API of Kubernetes,
// and the common databases.
func listUsualPorts() []int {
	return []int{22, 80, 443, 873, 1433, 3306, 5432, 6379, 6443, 8080, 8443, 9418, 27017}
}

// Hosts lists the real addresses of the providers of a hold, as host:port, *.domain:port or *:port.
func (f *Forwarder) Hosts(key ownership.Key) []string {
	holds := []ownership.Term{f.cfg.Gate.Term(key)}
	named := f.findTables(key).named
	own := named.listTemplated(holds)
	for _, p := range named.all {
		if hold := findHold(holds, p); hold != nil {
			own = append(own, match{provider: p, hold: hold})
		}
	}
	slices.SortStableFunc(own, compareMatches)
	var hosts []string
	for _, m := range own {
		if m.provider.URL != anyHostURL {
			hosts = append(hosts, m.provider.target())
			continue
		}
		for _, port := range listUsualPorts() {
			hosts = append(hosts, fmt.Sprintf("*:%d", port))
		}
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
	tables := f.findTables(key)
	to := tables.newProxyDestination(tables.named)
	to.isConnect, to.isNamed = true, true
	hold, refused := f.findHoldOfUser(key, func(holder uint32) *gate.Refusal { return checkCallerUser(tcp, holder) })
	to.hold, to.hold.Key = hold, key
	if refused == nil {
		refused = to.selectTarget(r.RequestURI)
	}
	if refused != nil {
		f.recordAndReject(connectedCaller{tcp}, to, refused)
		return
	}
	f.serveInBackground(bufferedConn{tcpConn: tcp, read: bufio.NewReader(tcp)}, to)
}

// formatFencingHeader tells a run how a connection is fenced. It returns "" for other callers.
func (w destination) formatFencingHeader() string {
	if !w.isNamed {
		return ""
	}
	return control.FencingHeader + ": " + w.describeFencing() + "\r\n"
}
