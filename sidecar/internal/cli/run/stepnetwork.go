//go:build linux

package run

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stepfence"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// This file is the background process that has the network of the Action's steps. It is a run of an idle command, under
// the holds of `forgeyard acquire`. It outlasts their loss, so that later steps run and reach nothing.

const (
	// stepNetworkCommand reads a stepNetworkTask from its standard input, because every user could read the hold keys in
	// an argument.
	stepNetworkCommand = "fence-steps-in-background"
	// idleScript prints its id, and ends with its input. A step that signals all its shells must not end it.
	idleScript = `trap '' HUP INT TERM; echo $$; read -r _`
	// maxStepNetworkTime is for a job without a post step, whose runner goes on. No hold lasts half as long.
	maxStepNetworkTime = 2 * wrap.MaxDetach
)

// stepNetworkTask is all that the process knows of the job.
type stepNetworkTask struct {
	Folder    stepfence.Folder
	Socket    string
	Choice    fenceChoice
	Leases    []string // of Holds
	Holds     []confine.Hold
	Addresses []netip.AddrPort
	Providers map[string]string
	Kind      leftover.JobKind
	KillGrace time.Duration
	Cleanup   stepfence.RunnerCleanup
	RunnerPID int32
}

// stepNetworkStart is the only output of the process.
type stepNetworkStart struct {
	Log     string
	Failure string
}

// start returns when a step can join. The process has no file of the job, because a runner waits until nobody has the
// log of a step open. It hides from the runner's cleanup, so that it can end the job's containers.
func (t stepNetworkTask) start(a *cli.App) (*os.Process, error) {
	text, _ := json.Marshal(t) // it has only plain values
	cmd := exec.Command(wrap.SelfExe, stepNetworkCommand)
	cmd.Args[0] = "forgeyard"
	cmd.Env = cli.Without(a.Environ, stepfence.TrackingVariable+"=")
	cmd.Stdin = bytes.NewReader(text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	defer output.Close()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the process for their network: %w", err)
	}
	var started stepNetworkStart
	if err := json.NewDecoder(output).Decode(&started); err != nil {
		return nil, fmt.Errorf("start the process for their network: %w", errors.Join(err, cmd.Wait()))
	}
	fmt.Fprint(a.Err, started.Log)
	if started.Failure != "" {
		return nil, errors.New(started.Failure)
	}
	return cmd.Process, nil
}

// NewStepNetworkCommand returns the command that the Action's `forgeyard acquire` starts.
func NewStepNetworkCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:    stepNetworkCommand,
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s := &stepNetwork{}
			if err := json.NewDecoder(os.Stdin).Decode(&s.stepNetworkTask); err != nil {
				return fmt.Errorf("read the task: %w", err)
			}
			a.Err = &s.log
			a.UseSidecar(s.Socket)
			s.network = &jobNetwork{app: a, clock: clock.System(), choice: s.Choice}
			return s.run(cmd.Context())
		},
	}
}

// stepNetwork is the state of the process.
type stepNetwork struct {
	stepNetworkTask
	log     stepfence.Log
	network *jobNetwork
	sidecar *client.Client
	// idle is the command. It is nil before its start.
	idle *supervise.Group
}

func (s *stepNetwork) run(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	closeNetwork := sync.OnceFunc(s.closeNetwork)
	defer closeNetwork()
	server, err := s.startServer(closeNetwork)
	started := stepNetworkStart{Log: s.log.Take()}
	if err != nil {
		started.Failure = err.Error()
	}
	if err = errors.Join(err, json.NewEncoder(os.Stdout).Encode(started)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, maxStepNetworkTime)
	defer cancel()
	go func() {
		<-s.idle.Exited()
		cancel()
	}()
	go s.endWithRunner(ctx, cancel)
	server.Serve(ctx)
	return nil
}

// endWithRunner waits for a run in a step, which keeps the lease. Then it removes the folder. After any other early end
// that stays, so that no later step runs without a fence.
func (s *stepNetwork) endWithRunner(ctx context.Context, stop func()) {
	if s.RunnerPID == 0 {
		return
	}
	runner, _ := observe.Identify(int(s.RunnerPID)) // one that /proc hides runs while its pid is in use
	err := runner.AwaitExit(ctx)
	isOfRun := func(h *pb.HoldEvent) bool { return h.GetDetachedFor() == nil }
	for err == nil && slices.ContainsFunc(s.listHeld(), isOfRun) {
		err = clock.Wait(ctx, s.network.clock, time.Second)
	}
	if err == nil {
		s.Folder.Remove()
		stop()
	}
}

func (s *stepNetwork) startServer(closeNetwork func()) (_ *stepfence.Server, err error) {
	n := s.network
	if s.sidecar, err = client.Dial(s.Socket); err != nil {
		return nil, err
	}
	rules := leftover.ReadRules(leftover.Deployment) // a later use of the Action can make it one
	rules.Kind = s.Kind
	joined, err := s.startIdleCommand()
	if err != nil {
		return nil, err
	}
	server := &stepfence.Server{
		App:          n.app,
		Log:          &s.log,
		Clock:        n.clock,
		Folder:       s.Folder,
		Network:      joined,
		Cleanup:      s.Cleanup,
		KillGrace:    s.KillGrace,
		Drain:        s.drain,
		CloseNetwork: closeNetwork,
		Rules:        rules,
	}
	return server, server.Listen()
}

func (s *stepNetwork) startIdleCommand() (joined stepfence.Network, err error) {
	n := s.network
	if err := n.prepareNetwork(); err != nil {
		return joined, err
	}
	if n.prepared == nil {
		return joined, errors.New("the run around this job has changed its sidecar")
	}
	if joined.Way, err = stepfence.FindWay(n.prepared); err != nil {
		return joined, err
	}
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return joined, fmt.Errorf("make socket pair: %w", err)
	}
	ours := os.NewFile(uintptr(fds[0]), "idle command")
	theirs := os.NewFile(uintptr(fds[1]), "idle command")
	s.idle, err = n.startInOwnNetwork(command{
		args:     []string{"/bin/sh", "-c", idleScript},
		env:      cli.Without(n.app.Environ, "BASH_ENV="),
		options:  []func(*supervise.Spec){func(spec *supervise.Spec) { spec.Files = []*os.File{theirs, theirs, theirs} }},
		setHolds: s.setHolds,
	})
	theirs.Close()
	if err != nil {
		return joined, err
	}
	go func() {
		<-s.idle.Exited()
		ours.Close()
	}()
	joined.SSHFolder = n.sshFolder
	joined.PID, err = s.readIdlePID(ours)
	return joined, err
}

// readIdlePID gets a message in place of the id if the command has not started.
func (s *stepNetwork) readIdlePID(output io.Reader) (int, error) {
	line, _ := bufio.NewReader(output).ReadString('\n') // a short line is no id
	if pid, err := strconv.Atoi(strings.TrimSpace(line)); err == nil {
		return pid, nil
	}
	s.idle.Kill()
	<-s.idle.Exited()
	return 0, cmp.Or(s.network.checkStarted(), fmt.Errorf("no process has started in their network: %q", line))
}

func (s *stepNetwork) setHolds(cfg *confine.Config) {
	cfg.Holds = s.Holds
	cfg.Addresses = s.Addresses
	cfg.Providers = s.Providers
	cfg.FindKeys = s.findKeys
	cfg.IsUncertain = func() bool { return slices.ContainsFunc(s.listHeld(), wrap.IsUnconfirmed) }
}

// listHeld returns the holds that have one of the leases now. It asks each time, because a client that watches a hold
// can take its grace away.
func (s *stepNetwork) listHeld() []*pb.HoldEvent {
	holds, _ := wrap.ListHoldsOnce(context.Background(), s.sidecar, &pb.StatusRequest{Leases: s.Leases}) // without a sidecar, nothing passes
	return slices.DeleteFunc(holds, func(h *pb.HoldEvent) bool { return !wrap.IsHeld(h) })
}

// findKeys replaces the key of a hold that has ended before its lease. A run in a step, or a later use of the Action,
// can keep that after the end of --for or of the runner.
func (s *stepNetwork) findKeys() (keys []string) {
	held := s.listHeld()
	for i, own := range s.Holds {
		key := own.Key
		isHeld := slices.ContainsFunc(held, func(h *pb.HoldEvent) bool { return h.GetHoldKey() == own.Key })
		other := slices.IndexFunc(held, func(h *pb.HoldEvent) bool { return h.GetLease() == s.Leases[i] })
		if !isHeld && other >= 0 {
			key = held[other].GetHoldKey()
		}
		keys = append(keys, key)
	}
	return keys
}

// drain finds the failures that a run finds after its command.
func (s *stepNetwork) drain(ctx context.Context) string {
	n := s.network
	if failure := n.own.Drain(ctx); failure != nil {
		cutDelivery(s.sidecar, s.findKeys()[0])
		return failure.Error()
	}
	if toolwrap.WasSudoRefused(n.sshFolder) {
		return n.explainRefusedSudo()
	}
	return cmp.Or(n.describePortInUse(), n.own.AwaitContainers(ctx))
}

func (s *stepNetwork) closeNetwork() {
	if s.idle != nil {
		s.idle.Kill()
	}
	s.network.closeNetworkAndSSH()
}
