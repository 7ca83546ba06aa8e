package delivery_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

const (
	// backlogSize fits into the buffers between a job and its provider, but not into that of the provider.
	backlogSize = 1_500_000

	shortSettleTimeout = 2 * time.Second
	longSettleTimeout  = 30 * time.Second

	releaseWaits  = "the release waits until provider tcp0"
	isUndelivered = "provider tcp0 has not got all that the job has sent"
)

var allWays = []way{byRun, byConfinedRun, byAcquire, byGo, byPython}

// leavingSender ends long before a slow provider has its stream.
func leavingSender() sender {
	return sender{Route: tcpAddress, Size: backlogSize, ReadsGreeting: true, End: closes}
}

func stallingProvider() behaviour { return behaviour{Stalls: true, End: closesAfterEOF} }

func runForWays(t *testing.T, ways []way, test func(*testing.T, way)) {
	t.Parallel()
	for _, w := range ways {
		t.Run(string(w), func(t *testing.T) { test(t, w) })
	}
}

func requireWhole(t *testing.T, provider *reception) {
	t.Helper()
	require.Equal(t, received{hasBegun: true, bytes: provider.from.Size}, provider.finish(t))
}

func (l *lane) requireCut(t *testing.T, j *job, provider *reception) {
	t.Helper()
	got := provider.finish(t)
	require.ErrorIs(t, got.err, syscall.ECONNRESET, "after %d bytes", got.bytes)
	require.NotContains(t, l.listEffectStates(t, j.scope), "succeeded")
}

// hasOrdinal reports whether the scope has recorded the success of the job.
func (l *lane) hasOrdinal(t *testing.T, j *job) bool {
	code, output := l.stack.RunAsJob(l.sidecar, "run", "--scope", j.scope, "--wait", "1m", "--", "true") // waits for its release
	require.Zero(t, code, output)
	return strings.Contains(l.stack.MustRun("explain", j.scope), fmt.Sprint("The highest successful ordinal is ", ordinal))
}

func TestSlowProvider_GetsAllBeyondTheTTLAndTheSettleTimeout(t *testing.T) {
	t.Parallel()
	session := cluster.Session{TTL: 12 * time.Second, Interval: time.Second, UncertainAfter: 7 * time.Second, KillGrace: time.Second, Margin: 3 * time.Second}
	lanes := startLanes(t, len(allWays), cluster.SidecarConfig{Session: session, Settle: 6 * time.Second})
	var jobs []*job
	var providers []*reception
	for i, w := range allWays {
		s, provider := lanes[i].prepare(t, leavingSender(), behaviour{ReadsFor: 20 * time.Second, End: closesAfterEOF})
		jobs = append(jobs, lanes[i].startJob(t, w, s))
		providers = append(providers, provider)
	}
	for i, w := range allWays {
		t.Run(string(w), func(t *testing.T) {
			jobs[i].requireExit(t, 0)
			requireWhole(t, providers[i])
			require.Equal(t, w != byPython, lanes[i].hasOrdinal(t, jobs[i]), "the Python job has none")
		})
	}
}

func TestStalledProvider_FailsTheJob(t *testing.T) {
	runForWays(t, allWays, func(t *testing.T, w way) {
		l := startLane(t, shortSettleTimeout)
		s, provider := l.prepare(t, leavingSender(), stallingProvider())
		j := l.startJob(t, w, s)
		j.requireExit(t, 1)
		require.Contains(t, j.output.String(), isUndelivered+": it has read nothing")
		if w == byRun || w == byConfinedRun {
			require.Regexp(t, `"reason": ?"undelivered"`, poll.ReadText(j.statusFile))
		}
		l.requireCut(t, j, provider)
		require.False(t, l.hasOrdinal(t, j))
	})
}

func TestAcceptedRequest_FailsTheJobIfTheProviderDoesNotReadIt(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"the kernel has it": backlogSize, "the sidecar has it": maxSize} {
		t.Run(name, func(t *testing.T) {
			l := startLane(t, shortSettleTimeout)
			s, _ := l.prepare(t, sender{Route: baseURL, Size: size, End: waits}, behaviour{Stalls: true, End: halfClosesFirst})
			j := l.startJob(t, byRun, s)
			j.requireExit(t, 1)
			require.Contains(t, j.output.String(), "provider http0 has not got all")
		})
	}
}

func TestCancel_IsFollowedByTheDelivery(t *testing.T) {
	runForWays(t, []way{byRun, byConfinedRun}, func(t *testing.T, w way) {
		l := startLane(t, longSettleTimeout)
		s, provider := l.prepare(t, leavingSender(), stallingProvider())
		j := l.newJob()
		l.startRun(t, j, w, s, "sh", "-c", `"$0" && echo idles && exec sleep 600`, os.Args[0])
		j.awaitOutput(t, "idles")
		require.NoError(t, j.process.Signal(syscall.SIGTERM))
		j.awaitOutput(t, releaseWaits)
		provider.resume()
		j.requireExit(t, 128+int(syscall.SIGTERM))
		requireWhole(t, provider)
	})
}

func TestIncidentDuringTheWait_CutsAndFailsTheJob(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		happen   func(*testing.T, *lane, *job)
		exitCode int
		message  string
	}{
		"signal": {exitCode: 1, message: isUndelivered + ": a signal", happen: func(t *testing.T, _ *lane, j *job) {
			require.NoError(t, j.process.Signal(syscall.SIGTERM))
		}},
		"loss": {exitCode: 115, message: "by a test", happen: func(t *testing.T, l *lane, j *job) {
			status, err := l.client.API().Status(t.Context(), &pb.StatusRequest{})
			require.NoError(t, err)
			l.stack.MustRun("force-release", j.scope, "--epoch", fmt.Sprint(status.GetHolds()[0].GetEpoch()), "--reason", "by a test")
		}},
		"kill of the sidecar": {exitCode: 1, message: isUndelivered, happen: func(t *testing.T, l *lane, _ *job) {
			require.NoError(t, l.sidecar.Kill())
			l.restartSidecar(t)
		}},
		"restart of the sidecar": {exitCode: 1, message: isUndelivered, happen: func(t *testing.T, l *lane, _ *job) {
			require.NoError(t, l.sidecar.Stop())
			l.restartSidecar(t)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runForWays(t, []way{byRun, byConfinedRun, byAcquire}, func(t *testing.T, w way) {
				l := startLane(t, longSettleTimeout)
				s, provider := l.prepare(t, leavingSender(), stallingProvider())
				j := l.startJob(t, w, s)
				j.awaitOutput(t, releaseWaits)
				row.happen(t, l, j)
				j.requireExit(t, row.exitCode)
				require.Contains(t, j.output.String(), row.message)
				l.requireCut(t, j, provider)
			})
		})
	}
}

func (l *lane) restartSidecar(t *testing.T) {
	require.NoError(t, l.sidecar.Restart(t.Context()))
	restarted := l.sidecar.Process
	t.Cleanup(func() { _ = restarted.Kill() })
	require.True(t, poll.Until(waitTimeout, pollInterval, func() bool {
		_, err := l.client.API().Status(t.Context(), &pb.StatusRequest{})
		return err == nil
	}))
}

func TestJob_StaysGreenIfTheSidecarDropsNothing(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		sender   sender
		provider behaviour
	}{
		"idle connection":    {sender{ReadsGreeting: true, End: staysOpen}, behaviour{End: neverCloses}},
		"unread response":    {sender{Size: 100, ReadsGreeting: true, End: staysOpen}, behaviour{Responds: true, End: closesAfterLastByte}},
		"provider's reset":   {sender{Size: 100_000, ReadsGreeting: true, End: closes}, behaviour{Stalls: true, End: resetsEarly}},
		"reset of a backlog": {leavingSender(), behaviour{Stalls: true, End: resetsEarly}},
	} {
		t.Run(name, func(t *testing.T) {
			runForWays(t, []way{byConfinedRun, byAcquire}, func(t *testing.T, w way) {
				l := startLane(t, longSettleTimeout)
				row := row
				row.sender.Route = tcpAddress
				s, provider := l.prepare(t, row.sender, row.provider)
				j := l.startJob(t, w, s)
				j.awaitOutput(t, sentLine)
				provider.resume()
				j.requireExit(t, 0)
			})
		})
	}
}

func TestBusySender_FailsTheJobBeforeItsSuccessIsRecorded(t *testing.T) {
	t.Parallel()
	for _, r := range []route{tcpAddress, readOnly, baseURL} {
		t.Run(string(r), func(t *testing.T) {
			l := startLane(t, shortSettleTimeout)
			s, provider := l.prepare(t, sender{Route: r, Size: backlogSize, SendsFor: 10 * time.Second, End: closes}, behaviour{End: closesAfterEOF})
			j := l.startJob(t, byGo, s)
			j.awaitEnd(t)
			trial{Sender: s}.judgePart(t, j, provider.finish(t), l.listEffectStates(t, j.scope))
			require.Equal(t, j.exitCode == 0, l.hasOrdinal(t, j))
		})
	}
}

func TestProviderThatRefuses_IsLeftToTheClient(t *testing.T) {
	l := startLane(t, longSettleTimeout)
	s, _ := l.prepare(t, sender{Route: unixAddress, Size: 100, End: halfClosesAndWaits}, behaviour{})
	require.NoError(t, l.listeners[unixAddress].Close())
	j := l.newJob()
	l.startRun(t, j, byRun, s, "sh", "-c", `"$0" || true`, os.Args[0])
	j.requireExit(t, 0)
	require.Equal(t, []string{"failed"}, l.listEffectStates(t, j.scope))
}

func TestCallerOfUnknownUser_FailsTheJobIfItHasSentData(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		sender   sender
		exitCode int
	}{
		"data":    {sender{Route: tcpAddress, Size: 100, End: closes}, 1},
		"request": {sender{Route: baseURL, Size: 100, End: closes}, 1},
		"no data": {sender{Route: tcpAddress, End: closes}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := startLane(t, longSettleTimeout)
			s, provider := l.prepare(t, row.sender, behaviour{End: closesAfterEOF})
			j := l.newJob()
			// The sidecar is paused, so the socket is closed before it looks.
			l.startRun(t, j, byRun, s, "sh", "-c", `kill -STOP $1; "$0"; kill -CONT $1`, os.Args[0], fmt.Sprint(l.sidecar.PID()))
			j.requireExit(t, row.exitCode)
			require.Equal(t, row.exitCode != 0, strings.Contains(j.output.String(), "--confine"), j.output.String())
			require.False(t, provider.finish(t).hasBegun)
		})
	}
}

func TestSeveralScopes_WaitAndFailTogether(t *testing.T) {
	t.Parallel()
	// Only SCOPE may use the provider.
	for name, words := range map[string]string{
		"set":                "run --scope SCOPE --scope acme/environment:other --",
		"inner run":          "run --scope acme/environment:first -- forgeyard run --scope SCOPE --",
		"confined inner run": "run --confine --scope acme/environment:first -- forgeyard run --scope SCOPE --",
	} {
		start := func(t *testing.T, l *lane) (*job, *reception) {
			s, provider := l.prepare(t, leavingSender(), stallingProvider())
			j := l.newJob()
			line := strings.NewReplacer("SCOPE", j.scope, "forgeyard", l.stack.Forgeyard(), "run ", "run --wait 1m ").Replace(words)
			cmd := l.stack.JobCommand(l.sidecar, append(strings.Fields(line), os.Args[0])...)
			cmd.Env = append(cmd.Env, s.toVariable())
			j.start(t, cmd)
			return j, provider
		}
		t.Run(name+" with a slow provider", func(t *testing.T) {
			j, provider := start(t, startLane(t, longSettleTimeout))
			j.awaitOutput(t, releaseWaits)
			provider.resume()
			j.requireExit(t, 0)
			requireWhole(t, provider)
		})
		t.Run(name+" with a stalled provider", func(t *testing.T) {
			l := startLane(t, shortSettleTimeout)
			j, provider := start(t, l)
			j.requireExit(t, 1)
			require.Contains(t, j.output.String(), isUndelivered)
			l.requireCut(t, j, provider)
		})
	}
}

func TestInnerRelease_DoesNotWaitForLaterBytesOfASibling(t *testing.T) {
	runForWays(t, []way{byRun, byConfinedRun}, func(t *testing.T, w way) {
		l := startLane(t, longSettleTimeout)
		endless := sender{Route: tcpAddress, Size: 1 << 40, ReadsGreeting: true, End: closes}
		const atTenMegabytesPerSecond = 30 * time.Hour
		s, provider := l.prepare(t, endless, behaviour{ReadsFor: atTenMegabytesPerSecond, End: closesAfterEOF})
		j := l.newJob()
		started := l.stack.Dir + "/started"
		const script = `"$0" & "$1" run --wait 1m --scope "$2" -- sh -c 'echo inner begins; until [ -e $0 ]; do sleep 0.02; done' "$3"
			echo "inner has ended with $?"; wait`
		l.startRun(t, j, w, s, "sh", "-c", script, os.Args[0], l.stack.Forgeyard(), l.newScope(), started)
		j.awaitOutput(t, "inner begins")
		require.True(t, poll.Until(waitTimeout, pollInterval, func() bool { return provider.read.Load() > backlogSize }))
		require.NoError(t, os.WriteFile(started, nil, 0o600))
		j.awaitOutput(t, "inner has ended with 0")
		require.NoError(t, j.process.Signal(syscall.SIGTERM))
		j.awaitEnd(t)
	})
}
