//go:build linux

package confine

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// maxExplained is how many destinations of each kind the log names.
const maxExplained = 10

// reloadAdvice follows a change of the providers, which only new leases get.
const reloadAdvice = ". Then reload the sidecar (`systemctl reload forgeyard-sidecar`), and start the job again"

// adviseProvider takes the host and port that the job has tried to reach.
func adviseProvider(target string) string {
	return fmt.Sprintf("with --confine only the sidecar is reachable, and through it the providers of the run's scopes. To fence this one, add `{name: NAME, url: %q}` to the sidecar's providers"+reloadAdvice, "connect://"+target)
}

// explainer writes to the job's log where the job finds something else than it would unconfined. It says so
// once for each destination.
type explainer struct {
	say   func(format string, args ...any)
	names *nameBook
	// isUnused reports whether a port is closed in the network that the job would have without a run.
	isUnused func(netip.AddrPort) bool

	mu   sync.Mutex
	seen map[string]map[string]bool // by kind, so that many of one kind hide no other
}

func newExplainer(say func(string, ...any), names *nameBook, isUnused func(netip.AddrPort) bool) *explainer {
	return &explainer{say: say, names: names, isUnused: isUnused, seen: map[string]map[string]bool{}}
}

// explainUnlisted says nothing about a port of the machine that is closed there too. The job may be waiting for
// a server of its own.
func (e *explainer) explainUnlisted(a attempt, target string) {
	what := "a connection to " + target
	if !a.isOnLoopback {
		e.sayOnce("blocked addresses", target, "blocked "+what+": "+adviseProvider(target))
	} else if !e.isUnused(a.to) {
		e.sayOnce("refused loopback ports", target, "nothing in the job has accepted "+what+". If that is a service of this machine: "+adviseProvider(target))
	}
}

func (e *explainer) explainRefusal(target, reason string) {
	e.sayOnce("refused providers", target+reason, "the sidecar has refused a connection to "+target+": "+reason)
}

// explainDelay is for a SYN that stays held.
func (e *explainer) explainDelay(target string, cause error) {
	advice := "The sidecar may be restarting"
	if errors.Is(cause, unix.EMFILE) {
		advice = "The run needs a descriptor for each connection of the job, so raise `ulimit -Hn`"
	}
	e.sayOnce("delayed connections", target, fmt.Sprintf("a connection to %s has not reached the sidecar, and waits as after a lost packet: %v. %s", target, cause, advice))
}

func (e *explainer) explainUnfencedEngine(path string) {
	e.sayOnce("unfenced engines", path, fmt.Sprintf("the container engine at %s is not fenced, so what it does for this job can outlive the lease. "+
		"To fence it, add `{name: docker, url: %q}` to the sidecar's providers"+reloadAdvice, path, "unix://"+path))
}

func (e *explainer) explainDatagram(to netip.AddrPort) {
	isClosedOnMachine := to.Addr().IsLoopback() && isUnusedForUDP(to)
	if isClosedOnMachine {
		return
	}
	why := "--confine passes no UDP. Use TCP"
	switch {
	case to.Port() == dnsPort:
		why = "only lookups pass to that port. A name server on this machine must be in resolv.conf when the run starts"
	case to.Addr().IsLoopback():
		why = "--confine passes no UDP. A program outside the job listens there. If the job needs it, start one inside the job. " +
			"For Gradle, give the job a GRADLE_USER_HOME of its own"
	}
	e.explainRefusedDatagram(to, why)
}

func (e *explainer) explainRefusedDatagram(to netip.AddrPort, why string) {
	target := e.names.describeAddress(to)
	e.sayOnce("blocked UDP addresses", target, "blocked a UDP packet to "+target+": "+why)
}

func (e *explainer) explainMissedDatagrams() {
	e.sayOnce("missed packets", "", "the job has sent UDP packets faster than the run could read them, so some may be lost. "+
		"Send them more slowly, or raise net.core.rmem_max")
}

func isUnusedForUDP(at netip.AddrPort) bool {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err == nil {
		c.Close()
	}
	return err == nil
}

func (e *explainer) explainPing(to netip.Addr) {
	host := e.names.describeHost(to)
	e.sayOnce("blocked pings", host, "blocked a ping to "+host+": no other host responds to it, whether it is up or not. "+
		"Only the ping on PATH passes the fence, and none passes --confine. Check a port instead: nc -z HOST PORT")
}

func (e *explainer) explainDNSWrite(server netip.AddrPort, isResolver bool) {
	advice := "Send it over TCP, which the sidecar fences: nsupdate -v"
	if isResolver {
		advice = "Send it over TCP, to an address of that server that resolv.conf does not have: nsupdate -v"
	}
	e.sayOnce("blocked updates of DNS", server.String(), fmt.Sprintf("blocked an update of DNS at %s: only lookups pass without a fence. %s", server.Addr(), advice))
}

func (e *explainer) explainUnopenedPort(at netip.AddrPort, cause error) {
	advice := "Stop what listens there, or choose another port"
	if errors.Is(cause, os.ErrPermission) {
		advice = "Start the run as root, or choose a higher port"
	}
	e.sayOnce("unopened ports", at.String(), fmt.Sprintf("only the job itself reaches its server at %s, because the run cannot open that port on this machine: %v. %s",
		at, cause, advice))
}

func (e *explainer) explainLostClient(f flow, cause error) {
	e.sayOnce("lost clients", f.from.Addr().String(), fmt.Sprintf("the connection of %s to the job's port %d was reset, because the run could not pass it on: %v. "+
		"Start that server outside the run, or add --lock-only", f.from.Addr(), f.to.Port(), cause))
}

func (e *explainer) explainPlaceholder(host string, address netip.Addr) {
	e.sayOnce("placeholders", host, fmt.Sprintf("only the HTTP proxy of the sidecar can resolve %q. In this job it has the address %s, which means nothing elsewhere", host, address))
}

func (e *explainer) explainLookupWithoutProxy(host string) {
	e.sayOnce("names that were not found", host, fmt.Sprintf("%q was not found. --confine has removed the variables for an HTTP proxy. If the name needs that proxy, set `proxy` of its provider", host))
}

func (e *explainer) sayOnce(kind, destination, text string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.seen[kind] == nil {
		e.seen[kind] = map[string]bool{}
	}
	seen := e.seen[kind]
	if seen[destination] || len(seen) > maxExplained {
		return
	}
	seen[destination] = true
	if len(seen) > maxExplained {
		text = fmt.Sprintf("more than %d %s; the others are not shown", maxExplained, kind)
	}
	e.say("%s", safetext.Visible(text)) // the owner of a zone chooses its names
}
