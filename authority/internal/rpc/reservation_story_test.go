package rpc_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// account has hard reservations.
const account = "acme/test-account:qa"

var update = flag.Bool("update", false, "write the transcripts anew")

// story is a transcript: who did what when, and what he was told. Times are
// seconds since its beginning.
type story struct {
	*bench
	began time.Time
	nodes []*sidecar
	ids   *strings.Replacer
	names []string
	text  strings.Builder

	queued []string        // requests
	told   map[string]bool // requests and leases whose end was told
}

func (s *story) record(who, what, outcome string, args ...any) {
	outcome = s.ids.Replace(fmt.Sprintf(outcome, args...))
	outcome = regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d( UTC|Z)`).ReplaceAllStringFunc(outcome, func(stamp string) string {
		at, err := time.Parse("2006-01-02 15:04:05", strings.NewReplacer("T", " ", "Z", "", " UTC", "").Replace(stamp))
		require.NoError(s.t, err)
		return fmt.Sprintf("+%.0fs", at.Sub(s.began).Seconds())
	})
	at := fmt.Sprintf("+%.0fs", s.clock.Now().Sub(s.began).Seconds())
	fmt.Fprintf(&s.text, "%-6s%-8s %s\n%15s%s\n", at, who, s.ids.Replace(what), "", strings.TrimSpace(outcome))
}

// aliasID gives a new id a name that is the same in every run.
func (s *story) aliasID(id, name string) {
	s.names = append(s.names, id, name)
	s.ids = strings.NewReplacer(s.names...)
}

func (s *story) createReservation(name string, r *pb.CreateReservationRequest, from, last time.Duration) *pb.Reservation {
	what := map[string]string{"": "reserves", "freeze": "freezes", "drain": "drains"}[r.GetKind()] + " " + r.GetOn()
	if last > 0 {
		r.StartsAt, r.Last = s.timeIn(from), durationpb.New(last)
		what += fmt.Sprintf(" from +%.0fs for %.0fs", s.clock.Now().Add(from).Sub(s.began).Seconds(), last.Seconds())
	}
	made, err := s.bench.createReservation(r)
	if err != nil {
		s.record("planner", what, "refused: %s", status.Convert(err).Message())
		return nil
	}
	s.aliasID(made.GetId(), name)
	s.record("planner", what, "%s is %s", name, made.GetState())
	return made
}

// acquireScope asks for a scope, with a reservation or without.
func (s *story) acquireScope(node *sidecar, scope string, using *pb.Reservation, override string) *pb.Answer {
	c := acquireCommand(scope)
	c.GetAcquire().Reservation, c.GetAcquire().OverrideFreeze = using.GetId(), override
	what := "asks for " + scope
	if using != nil {
		what += " with " + using.GetId()
	}
	if override != "" {
		what += " in spite of a freeze: " + override
	}
	a := node.command(c).GetAnswer()
	if a.GetCode() == "acquired" {
		s.aliasID(a.GetLease().GetId(), fmt.Sprintf("lease-%d", len(s.names)))
		require.Equal(s.t, "claimed", node.claim(a).GetCode())
		node.apply()
	}
	outcome := a.GetCode()
	if a.GetReason() != "" {
		outcome += " (" + a.GetReason() + ")"
	}
	if a.GetDetail() != "" {
		outcome += ": " + a.GetDetail()
	}
	s.record(node.name, what, "%s", outcome)
	return a
}

func (s *story) releaseLease(node *sidecar, a *pb.Answer) {
	got := node.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(a), Why: "released"}}})
	node.apply()
	s.record(node.name, "releases "+a.GetLease().GetScope(), "%s", got.GetAnswer().GetCode())
}

// recordReservation tells what a reservation has become.
func (s *story) recordReservation(r *pb.Reservation) {
	list, err := s.as("reader").ListReservations(s.t.Context(), &pb.ListReservationsRequest{Ended: true})
	require.NoError(s.t, err)
	for _, now := range list.GetReservations() {
		if now.GetId() == r.GetId() {
			s.record("reader", "looks at "+r.GetId(), "%s %s", now.GetState(), now.GetLease()+now.GetEndDetail())
		}
	}
}

func (s *story) elapse(d time.Duration) { s.advanceClock(d, s.nodes...) }

func checkTranscript(t *testing.T, name, got string) {
	t.Helper()
	file := "testdata/" + name
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got)
}

// TestCoordinationFromBeginningToEnd tells the life of reservations, one for each
// way in which it can end, and of what closes a scope; then what each mode of a
// group does with who comes later.
func TestCoordinationFromBeginningToEnd(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := &story{bench: b, began: b.clock.Now(), ids: strings.NewReplacer(), told: map[string]bool{}}
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	s.nodes = []*sidecar{a, other}

	nightly := s.createReservation("R1", &pb.CreateReservationRequest{On: account, Owner: "nightly run", Why: "release tests"}, time.Minute, time.Minute)
	s.createReservation("", &pb.CreateReservationRequest{On: account}, 90*time.Second, time.Minute)
	short := s.acquireScope(other, account, nil, "")
	s.acquireScope(a, account, nightly, "")
	s.elapse(50 * time.Second)
	s.releaseLease(other, short)
	s.elapse(10 * time.Second)
	s.recordReservation(nightly)
	s.acquireScope(other, account, nil, "")
	running := s.acquireScope(a, account, nightly, "")
	s.recordReservation(nightly)
	s.releaseLease(a, running)

	unused := s.createReservation("R2", &pb.CreateReservationRequest{On: account}, 0, 20*time.Second)
	given := s.createReservation("R3", &pb.CreateReservationRequest{On: account}, 30*time.Second, 20*time.Second)
	b.releaseReservation(given.GetId(), "not needed")
	s.recordReservation(given)
	s.elapse(20 * time.Second)
	s.recordReservation(unused)

	late := s.createReservation("R4", &pb.CreateReservationRequest{On: account}, 10*time.Second, 10*time.Second)
	s.createReservation("D1", &pb.CreateReservationRequest{Kind: "drain", On: account, Cause: "maintenance", Why: "password is being changed"}, 0, 0)
	s.acquireScope(a, account, nil, "")
	s.elapse(20 * time.Second)
	s.acquireScope(a, account, nil, "")
	s.recordReservation(late)
	b.releaseReservation(account, "done")
	free := s.acquireScope(a, account, nil, "")
	s.createReservation("F1", &pb.CreateReservationRequest{Kind: "freeze", On: "acme/*", Why: "no deployments until Monday"}, 0, time.Hour)
	s.releaseLease(a, free)
	s.acquireScope(other, account, nil, "")
	s.acquireScope(other, account, nil, "the login is broken")
	b.releaseReservation("acme/*", "the weekend is over")
	s.playModes(a, other)
	checkTranscript(t, "coordination.txt", s.text.String())
}

// Field case FC-80: A restart of the coordinator forgot who had acquired or reserved a place (labgrid).
// Here: After a restart the same lease is valid, and nobody else is granted.
func TestFC80_AnAuthorityThatRestartsRemembersWhatIsPromised(t *testing.T) {
	t.Parallel()
	b := setup(t)
	mine, err := b.createReservation(&pb.CreateReservationRequest{On: prod, Last: hour()})
	require.NoError(t, err)
	drained, err := b.createReservation(&pb.CreateReservationRequest{Kind: "drain", On: board, Cause: "retired", Why: "sold"})
	require.NoError(t, err)
	b.engine.Close()
	b.assemble()
	n := b.join("node-a", "acme")
	require.Equal(t, "reserved", n.acquire(prod).GetReason())
	require.Equal(t, drained.GetId(), n.acquire(board).GetReservation().GetId())
	c := acquireCommand(prod)
	c.GetAcquire().Reservation = mine.GetId()
	require.Equal(t, "acquired", n.command(c).GetAnswer().GetCode())
}

func TestFC83_AJobKeepsItsScopeAfterItsReservationIsOver(t *testing.T) {
	t.Parallel()
	b := setup(t)
	n, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	mine, err := b.createReservation(&pb.CreateReservationRequest{On: board, Last: durationpb.New(10 * time.Second)})
	require.NoError(t, err)
	c := acquireCommand(board)
	c.CommandId, c.GetAcquire().Reservation = ulid.Make().String(), mine.GetId()
	a := n.command(c).GetAnswer()
	require.Equal(t, "claimed", n.claim(a).GetCode())
	n.apply()
	b.advanceClock(time.Minute, n, other) // nobody touches it: its session's heartbeats are enough
	require.Equal(t, "live", n.fetch().GetLeases()[0].GetState())
	require.Equal(t, "busy", other.acquire(board).GetCode())
}
