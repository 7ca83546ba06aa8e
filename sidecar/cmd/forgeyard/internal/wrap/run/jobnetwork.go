//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkStarted returns a confine.RefusedError if the process has ended before it became the command.
func (r *scopeRun) checkStarted() error {
	if r.network == nil {
		return nil
	}
	return r.network.CheckStarted()
}

// command is what startSupervised starts.
type command struct {
	hold    *client.Hold
	parts   []client.Part
	env     []string
	keep    uintptr // as in supervise.Spec
	options []func(*supervise.Spec)
}

// startSupervised starts the command, with ssh masters of its own that end with it.
func (r *scopeRun) startSupervised(c command) (*supervise.Group, error) {
	group, err := r.startInBestNetwork(c)
	if errors.Is(err, confine.ErrNoDefaultFence) {
		r.app.Say("%s has a lock but no fence, because %v. Upgrade the sidecar, or add --lock-only", r.request, confine.ErrNoDefaultFence)
		r.closePrepared()
		group, err = r.startInOuterNetwork(c)
	}
	if err != nil {
		return nil, err
	}
	go func(folder sshmux.Folder) {
		<-group.Exited()
		folder.StopMasters()
	}(r.sshFolder)
	return group, nil
}

func (r *scopeRun) startInBestNetwork(c command) (*supervise.Group, error) {
	err := r.prepareNetwork()
	switch {
	case errors.Is(err, confine.ErrNoDefaultFence):
		return nil, err
	case err != nil:
		return nil, confine.NewRefusedError(err)
	case r.prepared != nil:
		return r.startInOwnNetwork(c)
	}
	return r.startInOuterNetwork(c)
}

// startInOuterNetwork starts the command in the network of this process, which may be that of a run around it.
func (r *scopeRun) startInOuterNetwork(c command) (*supervise.Group, error) {
	around := control.FindMode()
	r.linkWrappers(around)
	env := r.sshFolder.AddAnsibleVariable(c.env)
	if around != control.Outside {
		env = r.sshFolder.PutOnPath(env)
		if err := confine.CheckNestedRun(r.buildNetworkConfig(around, c), r.wrapperErr); err != nil {
			return nil, err
		}
	}
	return wrap.StartSupervised(r.args, env, c.keep, c.options...)
}

func (r *scopeRun) startInOwnNetwork(c command) (*supervise.Group, error) {
	supervisor := wrap.FindSupervisor()
	env := r.sshFolder.PutOnPath(r.sshFolder.AddAnsibleVariable(c.env))
	cfg := r.buildNetworkConfig(r.askedMode(), c)
	cfg.Keeper = r.prepared.Keeper
	cfg.Outer = r.outer
	cfg.Supervisor = supervisor.File()
	if cfg.Mode == control.Confined {
		direct := wrap.RemoveOuterProxies(env, slices.Concat(cfg.Addresses, cfg.Inherited))
		cfg.HasRemovedProxy = len(direct) < len(env)
		env = direct
	}
	var err error
	if r.network, err = confine.New(cfg); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Mode.Label(), err)
	}
	if err := r.network.CheckSSHWrapper(r.wrapperErr); err != nil {
		return nil, err
	}
	r.reportNamespaces()
	return r.prepared.Start(r.network, supervisor, r.args, env, c.keep, c.options...)
}

func (r *scopeRun) buildNetworkConfig(mode control.Mode, c command) confine.Config {
	cfg := confine.Config{Mode: mode, Socket: r.app.Socket, Env: c.env, Clock: r.clock, Say: r.app.Say}
	cfg.Inherited = control.ParseAddresses(wrap.ListAddressesInEnv(c.env))
	cfg.ReportSetup = r.reportConfinement
	cfg.IsUncertain = func() bool { return c.hold.Current().State == ownership.Uncertain }
	cfg.Providers = map[string]string{}
	var own []string
	for _, p := range c.parts {
		maps.Copy(cfg.Providers, p.Addresses())
		own = appendAddresses(own, p.BaseURLs(), p.Addresses())
		hosts, _ := p.Hosts()
		cfg.Holds = append(cfg.Holds, confine.Hold{Hosts: hosts, Key: p.Key()})
	}
	cfg.Addresses = control.ParseAddresses(own)
	for _, place := range append([]cli.Place{{At: r.app.Socket}}, r.app.SidecarRoute().Others()...) {
		cfg.Sidecars = append(cfg.Sidecars, func(ctx context.Context) ([]netip.AddrPort, error) { return listHoldAddresses(ctx, place.At) })
	}
	return cfg
}

// findFence says which connections of the command lead through a sidecar, under h or under a hold around it.
func (r *scopeRun) findFence(h *client.Hold) leftover.Fence {
	fence := wrap.FindInheritedFence(r.app.Process)
	for _, p := range h.Parts() {
		fence.Addresses = appendAddresses(fence.Addresses, p.BaseURLs(), p.Addresses())
	}
	if r.network != nil {
		fence.HasOwnNetwork = true
		fence.Addresses = append(fence.Addresses, r.network.ListProviderSocketNames()...)
	}
	return fence
}

// isAllFenced reports whether the command was confined, and had no known way out except through the sidecar.
func (r *scopeRun) isAllFenced(ctx context.Context) bool {
	if r.network != nil {
		return r.network.IsAllFenced()
	}
	if r.wrapperErr != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wrap.MinOutcomeTimeout) // the run around this one may be paused
	defer cancel()
	return control.IsAllFenced(ctx)
}

// drainNetwork keeps the release from overtaking what a fenced command has sent.
// The end of the hold and a signal end that wait.
func (r *scopeRun) drainNetwork(c *client.Client, h *client.Hold, signals <-chan os.Signal) {
	if r.network == nil {
		return
	}
	ctx, cut := context.WithCancel(context.Background())
	defer cut()
	drained := make(chan *undelivered.Failure, 1)
	go func() { drained <- r.network.Drain(ctx) }()
	holdEnded := h.Ended()
	for {
		select {
		case <-holdEnded:
			holdEnded = nil
			cut()
		case <-signals:
			r.wasSignalledAfterCommand = true
			go func() {
				_ = clock.Wait(ctx, r.clock, wrap.CutDelay) // an error says that the wait has ended already
				cut()
			}()
		case failure := <-drained:
			if failure != nil {
				r.undelivered = failure.Error()
				cutDelivery(c, h)
			}
			return
		}
	}
}

// cutDelivery keeps the release from waiting for the same provider again.
func cutDelivery(c *client.Client, h *client.Hold) {
	ctx, cancel := context.WithTimeout(context.Background(), wrap.CutDelay)
	defer cancel()
	_ = c.CutDelivery(ctx, h.Key()) // the run fails either way
}

func (r *scopeRun) closeNetworkAndSSH() {
	var removed sync.WaitGroup
	removed.Go(r.sshFolder.Remove)
	defer removed.Wait()
	if r.network != nil {
		r.network.Close()
	}
	r.closePrepared()
}

func appendAddresses(to []string, baseURLs, addresses map[string]string) []string {
	return slices.AppendSeq(slices.AppendSeq(to, maps.Values(baseURLs)), maps.Values(addresses))
}

func listHoldAddresses(ctx context.Context, socket string) ([]netip.AddrPort, error) {
	c, err := client.Dial(socket)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	holds, err := wrap.ListHolds(ctx, c, &pb.StatusRequest{}) // the relay also drops the addresses that no hold has any more
	var values []string
	for _, h := range holds {
		values = appendAddresses(values, h.GetBaseUrls(), h.GetAddresses())
	}
	return control.ParseAddresses(values), err
}
