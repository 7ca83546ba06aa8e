package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const reserved = "it has to end by 18:00: reserved for release 42"

// endingSidecar grants a lease whose end is known, and is told when the command has
// started.
type endingSidecar struct {
	pb.UnimplementedLocalServiceServer
	started chan struct{}
	tells   bool // of the end, without its reason
}

// Hold implements pb.LocalServiceServer.
func (s endingSidecar) Hold(_ *pb.HoldRequest, stream grpc.ServerStreamingServer[pb.HoldEvent]) error {
	ends := func(kill, deadline time.Duration) error {
		return stream.Send(&pb.HoldEvent{
			HoldKey:     "00000000000000000000000000000001",
			Lease:       "L",
			Epoch:       7,
			State:       string(ownership.Owned),
			UncertainIn: durationpb.New(deadline),
			KillIn:      durationpb.New(kill),
			DeadlineIn:  durationpb.New(deadline),
			EndsIn:      durationpb.New(deadline),
			EndsWhy:     reserved,
		})
	}
	if err := ends(time.Hour, 2*time.Hour); err != nil {
		return err
	}
	<-s.started
	if err := ends(100*time.Millisecond, 3*time.Second); err != nil {
		return err
	}
	if s.tells {
		<-s.started
		return stream.Send(&pb.HoldEvent{Lease: "L", Epoch: 7, State: string(ownership.Lost), Reason: string(ownership.Expired), Final: true})
	}
	<-stream.Context().Done()
	return nil
}

// TestACommandThatIgnoresTermLearnsWhatItsTimeWasOverFor: whoever notices the end
// first, the sidecar or the run.
func TestACommandThatIgnoresTermLearnsWhatItsTimeWasOverFor(t *testing.T) {
	t.Parallel()
	for name, tells := range map[string]bool{"sidecar": true, "run": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sidecar := endingSidecar{started: make(chan struct{}), tells: tells}
			socket := serveLocal(t, sidecar)
			p := startRun(t, socket, lockOnly(), stubborn()...)
			p.pids()
			sidecar.started <- struct{}{}
			require.Equal(t, "heard TERM", p.hear(p.lines))
			close(sidecar.started)
			code, line := p.end()
			require.Equal(t, cli.ExitLost, code)
			require.Contains(t, line, "was lost: expired (it has reached its end time: "+reserved+")")
			require.Equal(t, "expired", p.status().Reason)
		})
	}
}

// replayed is a sidecar that sends the events that a test gives to it.
type replayed struct {
	pb.UnimplementedLocalServiceServer
	events chan *pb.HoldEvent
	away   bool // the authority does not respond
}

// Hold implements pb.LocalServiceServer.
func (s replayed) Hold(_ *pb.HoldRequest, stream grpc.ServerStreamingServer[pb.HoldEvent]) error {
	for {
		select {
		case e := <-s.events:
			if err := stream.Send(e); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return nil
		}
	}
}

// Release implements pb.LocalServiceServer.
func (s replayed) Release(ctx context.Context, _ *pb.LocalReleaseRequest) (*pb.HoldEvent, error) {
	if s.away {
		<-ctx.Done()
	}
	return &pb.HoldEvent{State: string(ownership.Unowned), Final: true}, ctx.Err()
}

// owned is a confirmed hold with so much time until TERM. KILL comes an hour later.
func owned(term time.Duration) *pb.HoldEvent {
	return &pb.HoldEvent{
		HoldKey:     "00000000000000000000000000000001",
		Scope:       prod,
		Lease:       "L",
		Epoch:       7,
		State:       string(ownership.Owned),
		UncertainIn: durationpb.New(term),
		KillIn:      durationpb.New(term),
		DeadlineIn:  durationpb.New(term + time.Hour),
	}
}

// TestFC25_ACommandThatWasToldToEndHasNotSucceeded, although the authority is back in time: it may
// have stopped halfway, whatever its exit code says.
func TestFC25_ACommandThatWasToldToEndHasNotSucceeded(t *testing.T) {
	t.Parallel()
	sidecar := replayed{events: make(chan *pb.HoldEvent)}
	socket := serveLocal(t, sidecar)
	gate := filepath.Join(t.TempDir(), "gate")
	require.NoError(t, unix.Mkfifo(gate, 0o600))
	go func() { sidecar.events <- owned(time.Hour) }()
	p := startRun(t, socket, lockOnly(), "sh", "-c", `trap 'trap "" TERM; echo heard TERM; read -r _ <"$0"; exit 0' TERM; echo command $$; while :; do sleep 1000 & wait; done`, gate)
	p.hearPID()
	sidecar.events <- owned(time.Millisecond)
	require.Equal(t, "heard TERM", p.hear(p.lines))
	for range 2 { // the first one has been read when the second one is taken
		sidecar.events <- owned(time.Hour)
	}
	open, err := os.OpenFile(gate, os.O_WRONLY, 0)
	require.NoError(t, err)
	require.NoError(t, open.Close())
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
	require.Zero(t, *p.status().CommandExitCode)
}

// TestFC27_ASupersededSetEndsWithTheFirstScopeThatIsTaken: the time that a superseded run has is
// over for all of its scopes then.
func TestFC27_ASupersededSetEndsWithTheFirstScopeThatIsTaken(t *testing.T) {
	t.Parallel()
	sidecar := replayed{events: make(chan *pb.HoldEvent)}
	socket := serveLocal(t, sidecar)
	set := func(state ownership.State, by string) *pb.HoldEvent {
		first, second := owned(time.Hour), owned(time.Hour)
		first.SupersededBy = by
		second.Scope, second.State = fleet, string(state)
		first.More = []*pb.HoldEvent{second}
		return first
	}
	go func() { sidecar.events <- set(ownership.Owned, "") }()
	p := startRun(t, socket, lockOnly("--scope", fleet), stubborn()...)
	pids := p.pids()
	sidecar.events <- set(ownership.Owned, "run 8")
	require.Equal(t, "heard TERM", p.hear(p.lines))
	sidecar.events <- set(ownership.Lost, "run 8")
	code, line := p.end()
	require.Equal(t, cli.ExitSuperseded, code, line)
	for _, pid := range pids {
		require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
	}
}

// TestAFinishedRunDoesNotOutliveItsLease: there is nothing to release any more when the time of the
// lease is over, and the runner is needed.
func TestAFinishedRunDoesNotOutliveItsLease(t *testing.T) {
	t.Parallel()
	sidecar := replayed{events: make(chan *pb.HoldEvent, 1), away: true}
	soon := owned(8 * time.Second) // enough for a machine that is paused for a while
	soon.DeadlineIn = durationpb.New(9 * time.Second)
	sidecar.events <- soon
	code, line := startRun(t, serveLocal(t, sidecar), lockOnly(), "sh", "-c", "exit 5").end()
	require.Equal(t, 5, code, line)
	require.Equal(t, "forgeyard: acme/environment:prod: the authority did not confirm the release, and the lease has ended by its own time; see `forgeyard sidecar status`", line)
}
