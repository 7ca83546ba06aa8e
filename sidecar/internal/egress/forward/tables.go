package forward

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Tables has the providers of one configuration. It never changes.
type Tables struct {
	providers  []Provider
	forConnect *providerTable // the connect:// providers
	named      *providerTable // all that have an address on the network
	addresses  *addressBook   // of the names in named
	sockets    *socketTable   // the unix:// providers
}

// NewTables checks the providers, and returns tables for Config.FindTables. Config describes the arguments.
func (f *Forwarder) NewTables(providers, named []Provider) (*Tables, error) {
	var errs []error
	for i, p := range providers {
		if err := p.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("providers[%d].%w", i, err))
		}
	}
	t := &Tables{providers: providers, named: newProviderTable(listNamed(providers, named)), sockets: newSocketTable(providers)}
	t.forConnect = newProviderTable(slices.DeleteFunc(slices.Clone(providers), func(p Provider) bool { return !p.isForConnect() }))
	t.addresses = newAddressBook(t.named, f.resolver, f.cfg.Clock)
	if len(providers) > 0 {
		errs = append(errs, os.MkdirAll(f.cfg.Dir, 0o700))
	}
	return t, errors.Join(errs...)
}

// listNamed returns the providers that a confined job reaches under their real names.
func listNamed(providers, ofHTTP []Provider) []Provider {
	named := slices.DeleteFunc(slices.Clone(providers), func(p Provider) bool { return p.Take != nil })
	for _, p := range ofHTTP {
		p.anyAddress, p.isOfHTTP = true, true
		named = append(named, p)
	}
	return named
}

// hasConnectProvider reports whether one of the holds may use a provider that is configured with connect://. An
// intercepted HTTP provider has such a URL too, but only inside the sidecar.
func (t *Tables) hasConnectProvider(holds []ownership.Term) bool {
	return slices.ContainsFunc(t.forConnect.all, func(p Provider) bool { return p.Take == nil && findHold(holds, p) != nil })
}

// FirstTables returns the tables of Config.Providers. Fixed addresses always use them.
func (f *Forwarder) FirstTables() *Tables { return f.first }

func (f *Forwarder) findTables(key ownership.Key) *Tables {
	if f.cfg.FindTables == nil {
		return f.first
	}
	return f.cfg.FindTables(key)
}

// newProxyDestination is for a caller that names one of targets by CONNECT.
func (t *Tables) newProxyDestination(targets *providerTable) destination {
	w := newConnectDestination()
	w.targets, w.tables = targets, t
	return w
}

// checkFurtherLease rejects a connection that only another lease of the job allows, unless the tables of that
// lease allow it too. A reload between the two grants may have given the host to another scope.
func (f *Forwarder) checkFurtherLease(w destination) *gate.Refusal {
	if w.hold.Key == w.callerKey() {
		return nil
	}
	own := f.findTables(w.hold.Key)
	if own == w.tables || own.allowsAddress(w.hold, w.network, w.address) {
		return nil
	}
	return &gate.Refusal{
		Code: gate.CodeWrongScope,
		Detail: fmt.Sprintf(
			"the providers were reloaded while this job ran, and %s is not for its lease on %s. Start the job again", w.address, w.hold.Scope),
	}
}

func (t *Tables) allowsAddress(hold ownership.Term, network, address string) bool {
	holds := []ownership.Term{hold}
	if network == "unix" {
		_, refused := t.sockets.chooseDestination(holds, []string{address})
		return refused == nil
	}
	host, port, err := parseConnectTarget(address)
	return err == nil && t.named.chooseProvider(holds, []string{host}, port).isAllowed()
}
