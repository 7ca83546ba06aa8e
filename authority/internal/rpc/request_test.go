package rpc_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
)

// requestScopes sends the request of a job that is an operation of its own, and returns its id.
func (s *sidecar) requestScopes(job string, wait time.Duration, scopes ...string) (string, *pb.Answer) {
	s.t.Helper()
	c := acquireCommand(scopes[0])
	a := c.GetAcquire()
	a.Request = ulid.Make().String()
	a.Wait = durationpb.New(wait)
	a.Holder.Id = job
	a.Lineage = job
	a.By = "team-" + job
	for _, more := range scopes[1:] {
		a.More = append(a.More, &pb.Ask{Scope: more, LeaseId: ulid.Make().String()})
	}
	return a.GetRequest(), s.command(c).GetAnswer()
}

func (b *bench) explainRequest(who, id string) *pb.ExplainResponse {
	b.t.Helper()
	x, err := pb.NewRequestServiceClient(b.dialOperatorAPI(who)).Explain(b.t.Context(), &pb.ExplainRequest{Id: id})
	require.NoError(b.t, err)
	return x
}

func formatPicture(p *pb.Picture) string {
	var parts []string
	for _, b := range p.GetBlockers() {
		_, name, _ := strings.Cut(b.GetScope(), ":")
		part := strings.TrimSpace(fmt.Sprint(b.GetJob().GetHolder().GetId(), " ", b.GetRelation(), " ", name))
		if b.GetCycle() {
			part += " cycle"
		}
		if inner := formatPicture(b.GetWaitsFor()); inner != "" {
			part += " (" + inner + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

func TestARefusalShowsWhoWaitedForWhomAtThatMoment(t *testing.T) {
	t.Parallel()
	const (
		prod   = "acme/custom:prod"
		db     = "acme/custom:db"
		secret = "umbrella/custom:secret"
	)
	b := setup(t)
	n := b.join("node-a", "acme", "umbrella")
	_, web := n.requestScopes("web", 0, prod)
	n.requestScopes("migrate", 0, db)
	n.requestScopes("spy", 0, secret)
	n.requestScopes("web", time.Hour, db)
	b.clock.Advance(time.Second)
	set, _ := n.requestScopes("set", time.Hour, prod, secret)
	b.clock.Advance(time.Second)
	busy, _ := n.requestScopes("late", 0, prod)
	deadlocked, a := n.requestScopes("migrate", time.Hour, prod)
	require.Equal(t, "deadlock", a.GetReason())

	x := b.explainRequest("admin", busy)
	require.Equal(t, []any{"refused", "busy", prod, int32(1), "team-late"}, []any{x.GetState(), x.GetReason(), x.GetScope(), x.GetQueued(), x.GetJob().GetOrigin().GetBy()})
	require.Equal(t, "web holds prod (migrate holds db), set ahead prod (spy holds secret)", formatPicture(x.GetPicture()))
	require.Equal(t, "team-web", x.GetPicture().GetBlockers()[0].GetJob().GetOrigin().GetBy())
	require.Contains(t, formatPicture(b.explainRequest("admin", deadlocked).GetPicture()), "web holds prod (migrate holds db cycle)")

	x = b.explainRequest("reader", set)
	require.Equal(t, []any{"waiting", int32(1)}, []any{x.GetState(), x.GetPosition()})
	for _, id := range []string{busy, deadlocked, set} {
		require.NotRegexp(t, "secret|spy|umbrella", b.explainRequest("reader", id).String(), "I10")
	}
	for _, id := range []string{busy, ulid.Make().String()} {
		_, err := pb.NewRequestServiceClient(b.dialOperatorAPI("umbrella")).Explain(t.Context(), &pb.ExplainRequest{Id: id})
		require.Equal(t, codes.NotFound, status.Code(err))
	}

	n.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(web), Why: "released"}}})
	require.Equal(t, "web holds prod (migrate holds db), set ahead prod (hidden)", formatPicture(b.explainRequest("reader", busy).GetPicture()))
	require.Equal(t, "ended", b.explainRequest("reader", web.GetLease().GetId()).GetLeases()[0].GetState())

	s, err := scope.Parse(prod)
	require.NoError(t, err)
	for tenant, want := range map[string]int{"acme": 2, "umbrella": 0} {
		p := access.Operator{Name: "p", Roles: []access.Role{access.Read}, Tenants: []string{tenant}}
		counts, err := b.forOperators.CountTurnedAway(t.Context(), p, map[scope.Scope]time.Time{s: b.clock.Now()})
		require.NoError(t, err)
		require.Equal(t, want, counts[s])
		latest, _, err := b.forOperators.FindRefusals(t.Context(), p, store.Search{})
		require.NoError(t, err)
		require.Len(t, latest, want)
	}
}

func TestAPriorityNeedsARoleOnEveryScopeAndAReason(t *testing.T) {
	t.Parallel()
	const prod, secret = "acme/custom:prod", "umbrella/custom:secret"
	b := setup(t)
	n := b.join("node-a", "acme", "umbrella")
	_, held := n.requestScopes("web", 0, prod)
	set, _ := n.requestScopes("set", time.Hour, prod, secret)
	b.clock.Advance(time.Second)
	hotfix, _ := n.requestScopes("hotfix", time.Hour, prod)
	moves := func(who, id string, body map[string]any) (int, string) {
		code, answer := b.rest("POST", "/v1/concurrency/requests/"+id+"/prioritize", who, body)
		return code, fmt.Sprint(answer)
	}
	raise := func(to int) map[string]any { return withID(map[string]any{"priority": to, "reason": "urgent"}) }
	for _, c := range []struct {
		who, id string
		body    map[string]any
		want    int
	}{
		{"reader", hotfix, raise(9), 403}, {"umbrella", hotfix, raise(9), 404}, {"planner", set, raise(9), 403}, {"admin", hotfix, raise(64), 400},
		{"admin", hotfix, withID(map[string]any{"priority": 9}), 400}, {"admin", hotfix, withID(map[string]any{"reason": "urgent"}), 400},
		{"admin", "nonsense", raise(9), 400}, {"planner", hotfix, raise(8), 200}, {"sre", hotfix, raise(9), 200},
	} {
		code, said := moves(c.who, c.id, c.body)
		require.Equal(t, c.want, code, "%s: %s", c.who, said)
		require.NotContains(t, said, "secret")
	}
	require.EqualValues(t, 2, n.queuePosition(set).GetPosition())

	n.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
	require.Equal(t, "granted", b.explainRequest("reader", hotfix).GetState())
	code, said := moves("sre", hotfix, raise(1))
	require.Equal(t, 400, code)
	require.Contains(t, said, "was granted already")
}
