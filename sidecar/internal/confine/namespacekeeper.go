//go:build linux

package confine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	ossignal "os/signal"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/entrance"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// The job of root, or of a user with forgeyard-enter, is no child of the process that sets up its namespaces. That
// process, the keeper, makes sockets and mounts for the run. The job only joins its network and its mounts, so it
// stays out of the user namespace that the keeper of an ordinary user needs.

// maxPlanBytes bounds a plan of a keeper. Linux gives one argument the same bound.
const maxPlanBytes = 128 << 10

// Keeper has a whole network that is for no lease yet.
type Keeper struct {
	process *os.Process
	stopped sync.Once
	setup   control.Conn
	plan    plan    // the first one
	offers  []offer // the Network serves them later
}

// offer is a request of the keeper from before the acquire.
type offer struct {
	request setupRequest
	text    string
	file    *os.File
}

// Check starts a keeper, and stops it after its first step. The error says why this machine allows no namespace.
func Check(path string, args, env []string) error {
	k, err := launchKeeper(path, args, env)
	if err != nil {
		return err
	}
	defer k.Close()
	return k.awaitStep()
}

// StartKeeper returns when the network stands. Call it before the sidecar learns of the command, or the release waits
// for the keeper.
func StartKeeper(mode control.Mode, path string, args, env []string) (*Keeper, error) {
	k, err := launchKeeper(path, args, env)
	if err != nil {
		return nil, err
	}
	if err := k.buildNetwork(mode); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// launchKeeper does not wait. The program at path must call Enter with the argument that is added to args.
func launchKeeper(path string, args, env []string) (*Keeper, error) {
	setup, fd, err := newSetupConn()
	if err != nil {
		return nil, err
	}
	k := &Keeper{setup: setup, plan: plan{FD: fd, HasKeeper: true}}
	pid, err := forkKeeper(path, append(slices.Clip(args), k.plan.formatArgument()), env)
	unix.Close(fd)
	if err != nil {
		setup.Close()
		return nil, err
	}
	k.process, _ = os.FindProcess(pid) // it cannot fail on Linux
	return k, nil
}

func (k *Keeper) buildNetwork(mode control.Mode) error {
	k.plan.Mode = mode
	// The run reads the machine's network while the keeper starts.
	k.plan.describeNetwork(parseResolverConfig(readSetting("/etc/resolv.conf")).servers)
	if err := k.awaitStep(); err != nil {
		return err
	}
	if err := sendPlan(k.setup, k.plan); err != nil {
		return err
	}
	return k.awaitStep()
}

// awaitStep blocks until the keeper needs its next plan.
func (k *Keeper) awaitStep() error { return serveSetup(k.setup, k.addOffer) }

// forkKeeper does without os.StartProcess, which first starts another process to test the kernel.
func forkKeeper(path string, args, env []string) (pid int, _ error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0) // the keeper must not hold the job's log open
	if err != nil {
		return 0, err
	}
	defer null.Close()
	attr := &syscall.ProcAttr{Env: env, Files: []uintptr{null.Fd(), null.Fd(), null.Fd()}, Sys: &syscall.SysProcAttr{Setsid: true}}
	addNamespaces(attr.Sys)
	pid, err = syscall.ForkExec(path, args, attr)
	if err != nil {
		return 0, explainRefusal(err, readMachine())
	}
	return pid, nil
}

func sendPlan(keeper control.Conn, p plan) error {
	text, _ := json.Marshal(p) // it has only plain values
	if err := keeper.Send(string(text), nil); err != nil {
		return fmt.Errorf("%w: %w", errSetupEnded, err)
	}
	return nil
}

func (k *Keeper) addOffer(request setupRequest, text string, file *os.File) error {
	k.offers = append(k.offers, offer{request: request, text: text, file: file})
	return nil
}

// Stop ends its process. Call it as soon as the command has ended: GitLab's runner waits for each process of a cancelled
// job in turn, so the run would learn of the cancel too late.
func (k *Keeper) Stop() {
	k.stopped.Do(func() {
		_ = k.process.Kill()    // it may have ended
		_, _ = k.process.Wait() // and the run may have reaped it
	})
}

// Close is for the time after that of its Network.
func (k *Keeper) Close() {
	k.Stop()
	k.setup.Close()
	for _, o := range k.offers {
		o.file.Close()
	}
}

// ServeWithKeeper takes the place of Serve. It returns the namespaces when they are ready for the command. The error may
// be a RefusedError.
func (n *Network) ServeWithKeeper() (entrance.Namespaces, error) {
	err := n.completeKeeper()
	if _, isRefused := errors.AsType[*RefusedError](err); !isRefused {
		n.running.Go(func() { n.cfg.ReportSetup(err) })
	}
	if err != nil {
		n.namespaces.Close()
		return entrance.Namespaces{}, err
	}
	n.watchJob()
	return n.namespaces, nil
}

// completeKeeper serves what the keeper has offered, and has it add what the leases need.
func (n *Network) completeKeeper() error {
	k := n.cfg.Keeper
	for len(k.offers) > 0 {
		o := k.offers[0]
		k.offers = k.offers[1:]
		err := n.handleSetupRequest(o.request, o.text, o.file)
		if err != nil && o.request != udevRequest { // a job can do without udev
			return err
		}
	}
	if err := sendPlan(n.setup, n.plan); err != nil {
		return err
	}
	if err := n.awaitReady(); err != nil {
		return err
	}
	if err := n.storeGapOfSetup(); err != nil {
		return err
	}
	return n.setup.Send(control.Accepted, nil)
}

// runKeeper is Enter for a keeper. It returns nil when the run has ended.
func runKeeper(ctx context.Context, run runConn) error {
	first, err := askForPlan(run)
	if err != nil {
		return err
	}
	g, err := setUpNetwork(run, first)
	if err != nil {
		return err
	}
	second, err := askForPlan(run)
	if err != nil {
		return err
	}
	// A runner may signal all processes, and the job's cleanup needs its network. But GitLab's runner waits for each
	// process in turn, so until now a signal had to end this one.
	ossignal.Ignore(supervise.Signals()...)
	machineMounts := readMountNamespace()
	if err := setUpForLeases(ctx, run, second); err != nil {
		return err
	}
	if err := offerFile(run, networkNamespaceRequest, "ns/net", unix.O_RDONLY); err != nil {
		return err
	}
	if readMountNamespace() != machineMounts {
		if err := offerMounts(run); err != nil {
			return err
		}
	}
	if err := run.tell(readyRequest, ""); err != nil {
		return err
	}
	return runsupervisor.ServeSockets(g.forJob, g.forGateway, g.namespace)
}

// askForPlan reports that a step has succeeded. The first response is the plan for the network, and the second one that
// for the leases of the job.
func askForPlan(run runConn) (p plan, _ error) {
	if err := run.Send(string(readyRequest)+" ", nil); err != nil {
		return p, err
	}
	text := make([]byte, maxPlanBytes)
	size, err := run.Read(text)
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal(text[:size], &p); err != nil {
		return p, fmt.Errorf("read the list of files to cover, of at most %d bytes: %w", maxPlanBytes, err)
	}
	return p, nil
}

func readMountNamespace() string {
	name, _ := os.Readlink("/proc/thread-self/ns/mnt") // the gateway has found /proc
	return name
}

func offerMounts(run runConn) error {
	if err := offerFile(run, mountNamespaceRequest, "ns/mnt", unix.O_RDONLY); err != nil {
		return err
	}
	if err := offerFile(run, rootRequest, "root", unix.O_PATH); err != nil {
		return err
	}
	return offerFile(run, folderRequest, "cwd", unix.O_PATH)
}

// offerFile passes a file of the calling thread in /proc.
func offerFile(run runConn, request setupRequest, name string, flags int) error {
	file, err := os.OpenFile("/proc/thread-self/"+name, flags, 0)
	if err != nil {
		return err
	}
	return run.pass(request, file)
}
