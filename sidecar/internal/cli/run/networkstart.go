//go:build linux

package run

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkStarted returns a confine.RefusedError if the process has ended before it became the command.
func (n *jobNetwork) checkStarted() error {
	if n.own == nil {
		return nil
	}
	return n.own.CheckStarted()
}

// describePortInUse returns "" unless the job has failed for that.
func (n *jobNetwork) describePortInUse() string {
	if n.own == nil {
		return ""
	}
	return n.own.DescribePortInUse()
}

// command is what startSupervised starts.
type command struct {
	hold        *client.Hold
	parts       []client.Part
	args        []string
	env         []string
	inheritedFD uintptr // the connection to the sidecar; see sharedDialer
	options     []func(*supervise.Spec)
	// setHolds takes the place of hold and parts under the holds of another process. It may be nil.
	setHolds func(*confine.Config)
}

func (n *jobNetwork) startInBestNetwork(c command) (*supervise.Group, error) {
	err := n.prepareNetwork()
	switch {
	case err != nil:
		return nil, confine.NewRefusedError(err)
	case n.prepared != nil:
		return n.startInOwnNetwork(c)
	}
	return n.startInOuterNetwork(c)
}

// startInOuterNetwork starts the command in the network of this process, which may be that of a run around it.
func (n *jobNetwork) startInOuterNetwork(c command) (*supervise.Group, error) {
	around := control.FindMode()
	n.linkWrappers(around)
	env := n.sshFolder.AddAnsibleVariable(c.env)
	if around != control.Outside {
		env = n.sshFolder.PutOnPath(env)
		if err := confine.CheckNestedRun(n.buildNetworkConfig(around, c), n.wrapperErr); err != nil {
			return nil, err
		}
	}
	return wrap.StartSupervised(c.args, env, c.inheritedFD, c.options...)
}

func (n *jobNetwork) startInOwnNetwork(c command) (*supervise.Group, error) {
	supervisor := wrap.FindSupervisor()
	env := n.sshFolder.PutOnPath(n.sshFolder.AddAnsibleVariable(c.env))
	cfg := n.buildNetworkConfig(n.choice.askedMode(), c)
	cfg.Keeper = n.prepared.Keeper
	cfg.Outer = n.outer
	cfg.Supervisor = supervisor.File()
	if cfg.Mode == control.Confined {
		direct := wrap.RemoveOuterProxies(env, slices.Concat(cfg.Addresses, cfg.Inherited))
		cfg.HasRemovedProxy = len(direct) < len(env)
		env = direct
	}
	var err error
	if n.own, err = confine.New(cfg); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Mode.Label(), err)
	}
	if err := n.own.CheckSSHWrapper(n.wrapperErr); err != nil {
		return nil, err
	}
	n.reportNamespaces()
	options := append(slices.Clone(c.options), func(s *supervise.Spec) { s.ListHelpers = n.own.ListToolHelpers })
	return n.prepared.Start(n.own, supervisor, c.args, env, c.inheritedFD, options...)
}

func (n *jobNetwork) buildNetworkConfig(mode control.Mode, c command) confine.Config {
	cfg := confine.Config{Mode: mode, Socket: n.app.Socket, Env: c.env, Clock: n.clock, Say: n.app.Say}
	cfg.Inherited = control.ParseAddresses(wrap.ListAddressesInEnv(c.env))
	cfg.ReportSetup = func(failure error) { reportConfinement(n.app.Socket, n.choice, failure) }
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
	for _, place := range append([]cli.SiteAddress{{At: n.app.Socket}}, n.app.SidecarRoute().Others()...) {
		cfg.Sidecars = append(cfg.Sidecars, func(ctx context.Context) ([]netip.AddrPort, error) { return listHoldAddresses(ctx, place.At) })
	}
	if c.setHolds != nil {
		c.setHolds(&cfg)
	}
	return cfg
}

// findFence says which connections of the command lead through a sidecar, under h or under a hold around it.
func (n *jobNetwork) findFence(h *client.Hold) leftover.Fence {
	fence := wrap.FindInheritedFence(n.app.Process)
	for _, p := range h.Parts() {
		fence.Addresses = appendAddresses(fence.Addresses, p.BaseURLs(), p.Addresses())
	}
	if n.own != nil {
		fence.HasOwnNetwork = true
	}
	return fence
}

// isAllFenced reports whether the command was confined, and had no known way out except through the sidecar.
func (n *jobNetwork) isAllFenced(ctx context.Context) bool {
	if n.own != nil {
		return n.own.IsAllFenced()
	}
	if n.wrapperErr != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wrap.MinOutcomeTimeout) // the run around this one may be paused
	defer cancel()
	return control.IsAllFenced(ctx)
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
