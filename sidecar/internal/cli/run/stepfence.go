//go:build linux

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stepfence"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

// githubPathFile names the file from which GitHub Actions takes folders for the PATH of the following steps.
const githubPathFile = "GITHUB_PATH"

var errOlderSidecar = errors.New("the sidecar is older than forgeyard")

// stepFence is the part of `forgeyard acquire` that fences the later steps of the GitHub Action, wherever a run would
// fence its command. stepnetwork.go has the process that it leaves.
type stepFence struct {
	app *cli.App
	job stepfence.Job
	// network only shows that this machine can build one.
	network *jobNetwork
	// earlier is set if an earlier use of the Action has fenced the job.
	earlier stepfence.Folder
	// runnerPID is 0 if the job sees no process that it could outlive.
	runnerPID int32
	// stop ends what start has started.
	stop func()
}

// newStepFence returns one that does nothing, unless the Action has asked for it.
func (f *acquireFlags) newStepFence(r *scopeRun) (*stepFence, error) {
	job, err := stepfence.ReadJob(r.app.Process, r.request.lineage)
	if err != nil {
		return nil, err
	}
	s := &stepFence{app: r.app, job: job, network: newJobNetwork(r.invocation), runnerPID: cmp.Or(f.pid, f.jobPID), stop: func() {}}
	if len(job.Parents) == 0 {
		s.network.choice = lockOnly
		return s, nil
	}
	s.earlier = stepfence.FindFolder(r.app.Process, job.Lineage)
	s.network.choice, err = f.chooseFence(r.app.Process, func(string) bool { return false })
	if s.network.choice == lockOnly {
		r.request.options = append(r.request.options, client.LockOnly())
	}
	return s, err
}

// check returns why the steps could not be fenced, if they have to be. It is called before the acquire, and again after
// the grant, which can come from another sidecar.
func (s *stepFence) check(ctx context.Context, c *client.Client) error {
	if s.earlier != "" || s.network.choice.askedMode() == control.Outside {
		return nil
	}
	err := checkSidecarFencesSteps(ctx, c)
	if err == nil {
		err = s.network.prepareNetwork()
	}
	if err == nil && s.network.prepared != nil {
		_, err = stepfence.FindWay(s.network.prepared)
	}
	if errors.Is(err, errOlderSidecar) || errors.Is(err, stepfence.ErrOlderEntrance) { // Peer 0.9: its Action only locks.
		s.app.Say("the steps have a lock and no fence, because %v. Upgrade it", err)
		s.network.choice = lockOnly
		s.network.closePrepared()
		return nil
	}
	return err
}

// checkSidecarFencesSteps passes if the sidecar does not respond. The acquire reports that.
func checkSidecarFencesSteps(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, wrap.MinOutcomeTimeout)
	defer cancel()
	status, err := c.API().Status(ctx, &pb.StatusRequest{OmitHolds: true})
	if err == nil && !slices.Contains(status.GetAbilities(), string(compat.StepFence)) {
		return errOlderSidecar
	}
	return nil
}

// start fences the later steps, if the grant needs that. It returns their variables.
func (s *stepFence) start(ctx context.Context, c *client.Client, g grant) (map[string]string, error) {
	if s.earlier != "" {
		return nil, s.earlier.AddScopes(findJobKind(g.parts), s.app.Err)
	}
	s.network.choice = s.network.choice.afterGrant(g.parts)
	if err := s.check(ctx, c); err != nil {
		return nil, err
	}
	if s.network.prepared == nil { // a run around the runner may fence it
		return nil, nil
	}
	s.network.closePrepared()
	folder, err := stepfence.MakeFolder(s.app.Process, s.job)
	if err != nil {
		return nil, err
	}
	s.stop = folder.Remove
	process, err := s.newTask(folder, g).start(s.app)
	if err != nil {
		return nil, err
	}
	s.stop = func() {
		_ = process.Signal(os.Interrupt) // it may have ended
		folder.Remove()
	}
	return folder.ListVariables(s.app.Process), appendToGitHubFile(s.app, githubPathFile, string(folder)+"\n")
}

func (s *stepFence) newTask(folder stepfence.Folder, g grant) stepNetworkTask {
	cfg := s.network.buildNetworkConfig(control.Fenced, command{hold: g.hold, parts: g.parts})
	var leases []string
	for _, p := range g.parts {
		leases = append(leases, p.Lease())
	}
	now := g.hold.Current()
	return stepNetworkTask{
		Folder:    folder,
		Socket:    s.app.Socket,
		Choice:    s.network.choice,
		Leases:    leases,
		Holds:     cfg.Holds,
		Addresses: cfg.Addresses,
		Providers: cfg.Providers,
		Kind:      findJobKind(g.parts),
		KillGrace: now.Deadline.Sub(now.KillAt),
		Cleanup:   stepfence.ReadRunnerCleanup(s.app.Process, s.job),
		RunnerPID: s.runnerPID,
	}
}

// finishNotFenced ends an acquire that holds nothing, because of an error of check or start.
func (s *stepFence) finishNotFenced(report *reporter, err error) error {
	if s.earlier == "" { // otherwise the machine has built a network
		reportConfinement(s.app.Socket, s.network.choice, err)
	}
	return report.finishWithStatus(cli.ExitRefused, "cannot-confine", fmt.Sprintf(
		"%s was not acquired, because the steps of this job cannot be fenced: %v. "+
			"To run them with a lock alone, which stops no stale write, put --lock-only into the input flags", report.request, err))
}
