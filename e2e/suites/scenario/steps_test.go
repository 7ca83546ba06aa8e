package scenario_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// step is a moment of a merge controller's work at which something is killed.
type step string

const (
	holding step = "while it holds"
	pushing step = "while its push is in flight"
	pushed  step = "after its push, before its release"
)

// I2, I11, FC-12: kill -9 of each process at each step of a push. The next
// controller always gets the scope with a higher epoch and lands its commit
// exactly once; the first one's lands at most once.
func TestI11_EachProcessKilledAtEachStepOfAPush(t *testing.T) {
	t.Parallel()
	for _, at := range []step{holding, pushing, pushed} {
		for _, victim := range []string{"authority", "sidecar", "controller", "postgres"} {
			for _, store := range []string{"sqlite", "postgres"} {
				short := os.Getenv("LONG") == "" && store == "postgres" && victim != "postgres"
				if short || (store == "sqlite" && victim == "postgres") {
					continue
				}
				t.Run(store+"/"+victim+" "+string(at), func(t *testing.T) {
					t.Parallel()
					newStepped(t, store, victim).run(at)
				})
			}
		}
	}
}

// killRun is one run of the story.
type killRun struct {
	t          *testing.T
	b          *bench
	victim     string
	postgres   *pgtest.Server
	git        gitServer
	first      *cluster.Sidecar
	second     *cluster.Sidecar
	controller *exec.Cmd
}

func newStepped(t *testing.T, store, victim string) *killRun {
	t.Helper()
	s := &killRun{t: t, victim: victim, git: serveGit(t)}
	if store == "postgres" {
		var err error
		s.postgres, err = pgtest.New(t.Context(), pgtest.Options{}) // its own: it may be killed
		require.NoError(t, err)
		t.Cleanup(s.postgres.Stop)
		s.b = serveOn(t, s.postgres.Database(t))
	} else {
		s.b = startBench(t, store)
	}
	providers := []cluster.Provider{{Name: "git", URL: s.git.url}}
	s.first = s.b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Providers: providers, Settle: time.Second})
	s.second = s.b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession(), Providers: providers})
	s.controller = exec.Command("sleep", "600") // the process that the hold is bound to
	require.NoError(t, s.controller.Start())
	t.Cleanup(func() { s.controller.Process.Kill(); s.controller.Wait() })
	return s
}

func (s *killRun) run(at step) {
	t := s.t
	mine := s.git.clone(t, "mine") // first: a hold is for the push
	hold, err := s.first.Local().Acquire(timeoutContext(t, 30*time.Second), &pb.HoldRequest{
		Scope: mergeTarget,
		Pid:   int32(s.controller.Process.Pid),
		Wait:  durationpb.New(20 * time.Second),
	})
	require.NoError(t, err)
	switch at {
	case holding:
		s.killVictim()
	case pushing:
		entered, leave := s.git.blockNextPush(t)
		said, done := "", make(chan struct{})
		go func() {
			defer close(done)
			said, _ = gitPush(mine, hold.GetBaseUrls()["git"]) // may end either way
		}()
		select {
		case <-entered:
		case <-done:
			require.FailNow(t, "the push did not begin", said)
		}
		s.killVictim()
		leave()
		<-done
	case pushed:
		out, err := gitPush(mine, hold.GetBaseUrls()["git"])
		require.NoError(t, err, out)
		s.killVictim()
	}
	s.controller.Process.Kill() // its work is over in every case
	next := acquireMergeTarget(t, s.second, "merge-controller-2")
	require.Greater(t, next.GetEpoch(), hold.GetEpoch())
	s.rebaseAndPush(next.GetBaseUrls()["git"])
	count := map[string]int{}
	for _, line := range s.git.commitSubjects(t) {
		count[line]++
	}
	require.Equal(t, 1, count["commit of theirs"], "the second controller's commit: %v", count)
	require.LessOrEqual(t, count["commit of mine"], 1)
	if at == pushed {
		require.Equal(t, 1, count["commit of mine"], "a push that git acknowledged")
	}
}

// killVictim ends the victim with kill -9 and, unless it is the controller, starts it
// again.
func (s *killRun) killVictim() {
	t := s.t
	switch s.victim {
	case "authority":
		require.NoError(t, s.b.Authority.Kill())
		require.NoError(t, s.b.Authority.Restart(t.Context()))
	case "sidecar":
		require.NoError(t, s.first.Kill())
		require.NoError(t, s.first.Restart(t.Context()))
	case "postgres":
		s.postgres.Kill()
		require.NoError(t, s.postgres.Start(t.Context()))
	case "controller":
		require.NoError(t, s.controller.Process.Kill())
	}
}

// rebaseAndPush pushes as a merge controller does: on top of whatever is there.
func (s *killRun) rebaseAndPush(base string) {
	t := s.t
	theirs := s.git.clone(t, "theirs")
	out, err := gitPush(theirs, base)
	require.NoError(t, err, out)
}

// blockNextPush makes the next push wait inside the server: entered is closed when it
// is there, leave lets it go on.
func (g gitServer) blockNextPush(t *testing.T) (entered <-chan struct{}, leave func()) {
	t.Helper()
	in, out := filepath.Join(g.root, "in"), filepath.Join(g.root, "out")
	require.NoError(t, syscall.Mkfifo(in, 0o600))
	require.NoError(t, syscall.Mkfifo(out, 0o600))
	hook := filepath.Join(g.root, "repo.git", "hooks", "pre-receive")
	exectest.Write(t, hook, []byte("#!/bin/sh\necho here > "+in+"\ncat "+out+" > /dev/null\n"))
	there := make(chan struct{})
	go func() {
		defer close(there)
		_, _ = os.ReadFile(in) // returns when the hook has written
	}()
	return there, func() {
		require.NoError(t, os.Remove(hook)) // the next push is not held up
		require.NoError(t, os.WriteFile(out, []byte("go\n"), 0o600))
	}
}
