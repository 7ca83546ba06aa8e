//go:build linux

package confine

import (
	"fmt"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/confine/control"
)

// maxExplained is how many destinations of each kind the log names.
const maxExplained = 10

const useProvider = "with --confine only the sidecar is reachable. Use the FORGEYARD_URL_ or FORGEYARD_ADDR_ variable of a provider, or add one to the sidecar"

// explainer writes to the job's log why a destination cannot be reached, once for each.
type explainer struct {
	say    func(format string, args ...any)
	search []string // the domains that a resolver appends to a name

	mu   sync.Mutex
	seen map[string]map[string]bool // by kind, so that a job that polls its own ports hides no other attempt
}

func newExplainer(say func(string, ...any), resolvConf string) *explainer {
	e := &explainer{say: say, seen: map[string]map[string]bool{}}
	for line := range strings.Lines(strings.ToLower(resolvConf)) {
		if words := strings.Fields(line); len(words) > 1 && (words[0] == "search" || words[0] == "domain") {
			e.search = words[1:] // the last line counts (resolv.conf(5))
		}
	}
	return e
}

func (e *explainer) explainAttempt(a attempt) {
	what := "a connection to " + a.to.String()
	if a.udp {
		what = "a UDP packet to " + a.to.String()
	}
	switch {
	case a.name != "":
		e.sayOnce("blocked lookups", e.trimSearchDomain(a.name), fmt.Sprintf("blocked a lookup of %q: %s", a.name, useProvider))
	case a.to.Addr().IsLoopback():
		e.sayOnce("refused loopback ports", what, "nothing in the job has accepted "+what+". If that is a service of this machine: "+useProvider)
	default:
		e.sayOnce("blocked addresses", what, "blocked "+what+": "+useProvider)
	}
}

// trimSearchDomain returns the same text for all names that a resolver tries for one lookup.
func (e *explainer) trimSearchDomain(name string) string {
	name = strings.ToLower(name)
	shortest := name
	for _, domain := range e.search {
		if rest := strings.TrimSuffix(name, "."+strings.TrimSuffix(domain, ".")); len(rest) < len(shortest) {
			shortest = rest
		}
	}
	return shortest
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
