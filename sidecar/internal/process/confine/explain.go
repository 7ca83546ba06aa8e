//go:build linux

package confine

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

// maxExplained is how many destinations of each kind the log names.
const maxExplained = 10

// adviseProvider takes the host and port that the job has tried to reach.
func adviseProvider(target string) string {
	return fmt.Sprintf("with --confine only the sidecar is reachable, and through it the providers of the run's scopes. To fence this one, add `{name: NAME, url: %q}` to the sidecar's providers", "connect://"+target)
}

// explainer writes to the job's log why a destination cannot be reached, once for each.
type explainer struct {
	say      func(format string, args ...any)
	resolver resolverConfig
	describe func(netip.Addr) string // an address as the job knows it

	mu   sync.Mutex
	seen map[string]map[string]bool // by kind, so that a job that polls its own ports hides no other attempt
}

func newExplainer(say func(string, ...any), resolvConf string) *explainer {
	return &explainer{say: say, resolver: parseResolverConfig(resolvConf), describe: netip.Addr.String, seen: map[string]map[string]bool{}}
}

func (e *explainer) explainAttempt(a attempt) {
	target := net.JoinHostPort(e.describe(a.to.Addr()), strconv.Itoa(int(a.to.Port())))
	what, advice := "a connection to "+target, adviseProvider(target)
	if a.udp {
		what, advice = "a UDP packet to "+target, "with --confine only the sidecar is reachable, and it carries no UDP"
	}
	switch {
	case a.name != "":
		e.explainLookup(a.name)
	case a.to.Addr().IsLoopback():
		e.sayOnce("refused loopback ports", what, "nothing in the job has accepted "+what+". If that is a service of this machine: "+advice)
	default:
		e.sayOnce("blocked addresses", what, "blocked "+what+": "+advice)
	}
}

func (e *explainer) explainLookup(name string) {
	e.sayOnce("blocked lookups", e.resolver.trimSearchDomain(name), fmt.Sprintf("blocked a lookup of %q: %s", name, adviseProvider(name+":PORT")))
}

// explainConnection is for a connection that has reached the port of a provider, at another host.
func (e *explainer) explainConnection(target string) {
	what := "a connection to " + target
	e.sayOnce("blocked addresses", what, "blocked "+what+": "+adviseProvider(target))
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
	if seen[destination] = true; len(seen) > maxExplained {
		text = fmt.Sprintf("more than %d %s; the others are not shown", maxExplained, kind)
	}
	e.say("%s", text)
}

// explainPackets reads the socket of openCapture until its deadline, and then what is still queued.
func (e *explainer) explainPackets(packets *os.File) {
	packet := make([]byte, maxCaptured)
	explain := func(n int) {
		if a, blocked := parseBlockedAttempt(packet[:n]); blocked {
			e.explainAttempt(a)
		}
	}
	for n, err := packets.Read(packet); err == nil; n, err = packets.Read(packet) {
		explain(n)
	}
	_ = control.WithFD(packets, func(fd int) error { // it ends with EAGAIN
		for {
			n, err := unix.Read(fd, packet)
			if err != nil {
				return err
			}
			explain(n)
		}
	})
}
