//go:build linux

package wrap

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/entrance"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// PreparedNetwork is what a run makes before it acquires, so that its command can start in a network of its own.
type PreparedNetwork struct {
	// Keeper has that network. If it is nil, the first process of the command builds one, and WhyNoKeeper says why.
	// An ordinary user's job is then in a user namespace.
	Keeper      *confine.Keeper
	WhyNoKeeper error

	mode     control.Mode
	entrance entrance.Program // empty for root
}

var errNoEntrance = fmt.Errorf("%s is missing, or gets no capabilities here. Install the package, or put it beside forgeyard and run "+
	"`sudo setcap cap_sys_admin,cap_sys_chroot,cap_setpcap=p %[1]s`. In a container, start as root", entrance.Name)

var errNoNewPrivileges = fmt.Errorf("%s gets no capabilities under no_new_privs, which a fenced run around this one, a container or a "+
	"systemd unit has set. For a run around this one, list the user in %s. Otherwise start as root", entrance.Name, sudolist.Path)

// PrepareNetwork says why this machine cannot give a command a network in that mode.
func PrepareNetwork(mode control.Mode, env []string) (*PreparedNetwork, error) {
	p := &PreparedNetwork{mode: mode}
	p.entrance, p.WhyNoKeeper = findWayIn()
	if p.WhyNoKeeper != nil && mode == control.Confined {
		return p, CheckNamespace(env)
	}
	entranceWorks := make(chan bool, 1)
	go func() { entranceWorks <- p.entrance == "" || p.entrance.Works() }()
	keeper, err := confine.StartKeeper(mode, SelfExe, listEnterArguments(), env)
	if !<-entranceWorks {
		p.WhyNoKeeper = errNoEntrance
	}
	switch {
	case err != nil && mode == control.Confined: // a job without a connect:// provider needs only a part of it
		p.WhyNoKeeper = fmt.Errorf("its network could not be built ahead: %w", err)
		return p, CheckNamespace(env)
	case err != nil:
		return nil, err
	case p.WhyNoKeeper != nil:
		keeper.Close() // it has shown that each step works
	default:
		p.Keeper = keeper
	}
	return p, nil
}

// findWayIn says why a command cannot join the network of a keeper. Root needs no program for that.
func findWayIn() (entrance.Program, error) {
	if confine.CanJoinKeeper() {
		return "", nil
	}
	if os.Geteuid() == 0 {
		return "", errors.New("root lacks capabilities here")
	}
	if toolwrap.HasNoNewPrivileges() {
		return "", errNoNewPrivileges
	}
	found, isFound := findTrustedHelper(entrance.Name)
	if !isFound || !entrance.Program(found.path).HasCapabilities() {
		return "", errNoEntrance
	}
	if unix.Access(".", unix.X_OK) != nil { // forgeyard-enter could not return to it
		return "", errors.New("this user may not enter the working folder. Start the run in another one")
	}
	return entrance.Program(found.path), nil
}

func listEnterArguments() []string {
	return []string{runsupervisor.ProcessName, runsupervisor.InnerCommand}
}

// CheckNamespace says why this machine allows no network namespace.
func CheckNamespace(env []string) error {
	return confine.Check(SelfExe, listEnterArguments(), env)
}

// Entrance returns the program through which a command joins the Keeper. It is empty for root.
func (p *PreparedNetwork) Entrance() entrance.Program { return p.entrance }

// Close is for the time after that of the confine.Network.
func (p *PreparedNetwork) Close() {
	if p.Keeper != nil {
		p.Keeper.Close()
	}
}

// Start is Supervisor.Start for a command in n. The error may be a confine.RefusedError.
func (p *PreparedNetwork) Start(n *confine.Network, s Supervisor, args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	spec, err := s.buildSpec(args, env, keep, options)
	if err != nil {
		return nil, err
	}
	spec.WatcherPath = spec.Path
	if p.Keeper == nil {
		return startAsBuilder(n, spec)
	}
	group, err := p.startInKeeper(n, spec)
	if err != nil {
		return nil, err
	}
	go func() {
		<-group.Exited()
		p.Keeper.Stop()
	}()
	return group, nil
}

// startAsBuilder starts a process that sets up the namespace, and then becomes the supervisor.
func startAsBuilder(n *confine.Network, spec supervise.Spec) (*supervise.Group, error) {
	spec.Args = slices.Insert(spec.Args, 2, n.Argument(), spec.Path)
	spec.Path = SelfExe // the small supervisor cannot set up a namespace
	spec.AddNamespaces = n.AddNamespaces
	defer n.Serve()
	return supervise.Start(spec)
}

func (p *PreparedNetwork) startInKeeper(n *confine.Network, spec supervise.Spec) (*supervise.Group, error) {
	namespaces, err := n.ServeWithKeeper()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.mode.Label(), err)
	}
	defer namespaces.Close()
	if p.entrance == "" {
		spec.Args = namespaces.PrepareJoin(spec.Args, p.mode == control.Confined)
		return supervise.Start(spec)
	}
	supervisor := spec.Path
	if supervisor == SelfExe { // there, that would be forgeyard-enter
		supervisor = fmt.Sprintf("/proc/%d/exe", os.Getpid())
	}
	spec.Args, err = namespaces.PrepareStart(supervisor, spec.Args, spec.Env)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.mode.Label(), err)
	}
	spec.Path = string(p.entrance)
	return supervise.Start(spec)
}

// ExitIfNetworkBuilder does not return if a run has started this process to set up a namespace. Call it before the
// commands are built, because each fenced run waits for it.
func ExitIfNetworkBuilder(args []string) {
	const planAt = 2 // then follow the supervisor and its arguments, unless this is a keeper
	if len(args) <= planAt || args[1] != runsupervisor.InnerCommand || !confine.IsArgument(args[planAt]) {
		return
	}
	supervisor, inner := SelfExe, []string(nil)
	if len(args) > planAt+1 {
		supervisor, inner = args[planAt+1], args[planAt+2:]
	}
	err := confine.Enter(context.Background(), args[planAt], supervisor, inner, os.Environ())
	if !errors.Is(err, confine.ErrReported) {
		fmt.Fprintln(os.Stderr, "forgeyard:", err)
	}
	os.Exit(runsupervisor.ExitNotStarted)
}
