//go:build linux

package wrap

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/process/entrance"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// Keeper has the network of a job that stays in the user namespace of its run.
type Keeper struct {
	*confine.Keeper
	entrance entrance.Program
}

// StartKeeper builds that network. The error says why the job needs a user namespace instead, and what to do.
func StartKeeper(env []string) (*Keeper, error) {
	program, err := findEntrance()
	if err != nil {
		return nil, err
	}
	if unix.Access(".", unix.X_OK) != nil { // forgeyard-enter could not return to it
		return nil, errors.New("this user may not enter the working folder. Start the run in another one")
	}
	keeper, err := confine.StartKeeper(SelfExe, []string{runsupervisor.ProcessName, runsupervisor.InnerCommand}, env)
	if err != nil {
		return nil, fmt.Errorf("its network could not be built ahead: %w", err)
	}
	return &Keeper{Keeper: keeper, entrance: program}, nil
}

// findEntrance looks beside this program.
func findEntrance() (entrance.Program, error) {
	found, isFound := findTrustedHelper(entrance.Name)
	program := entrance.Program(found.path)
	if !isFound || !program.Works() {
		return "", fmt.Errorf("%s is missing, or gets no capabilities here. Install the package, or start as root", entrance.Name)
	}
	return program, nil
}

// Start is Supervisor.Start for a command in n, which has this keeper. The error may be a confine.RefusedError.
func (k *Keeper) Start(n *confine.Network, s Supervisor, args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	spec, err := s.buildSpec(args, env, keep, options)
	if err != nil {
		return nil, err
	}
	namespaces, err := n.ServeWithKeeper()
	if err != nil {
		return nil, fmt.Errorf("--confine: %w", err)
	}
	defer namespaces.Close()
	supervisor := spec.Path
	if supervisor == SelfExe { // there, that would be forgeyard-enter
		supervisor = fmt.Sprintf("/proc/%d/exe", os.Getpid())
	}
	spec.Args, err = namespaces.PrepareStart(supervisor, spec.Args, spec.Env)
	if err != nil {
		return nil, fmt.Errorf("--confine: %w", err)
	}
	spec.WatcherPath = spec.Path
	spec.Path = string(k.entrance)
	group, err := supervise.Start(spec)
	if err != nil {
		return nil, err
	}
	go func() {
		<-group.Exited()
		k.Stop()
	}()
	return group, nil
}
