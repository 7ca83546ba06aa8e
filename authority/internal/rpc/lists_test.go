package rpc_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// serviceForReader returns the service with the context of a user who reads these patterns.
func (b *bench) serviceForReader(patterns ...string) (*operatorapi.ConcurrencyService, context.Context) {
	p := access.Operator{Name: "dev-1", Grants: []access.Grant{{Roles: []access.Role{access.Read}, Scopes: patterns}}}
	return &operatorapi.ConcurrencyService{Coordinator: b.forOperators}, access.WithOperator(b.t.Context(), p)
}

// queueForBoth queues one request for two scopes.
func (s *sidecar) queueForBoth(one, other string) {
	s.t.Helper()
	c := acquireCommand(one)
	a := c.GetAcquire()
	a.Request = ulid.Make().String()
	a.Wait = durationpb.New(time.Hour)
	a.More = []*pb.Ask{{Scope: other, LeaseId: ulid.Make().String()}}
	require.Equal(s.t, "queued", s.command(c).GetAnswer().GetCode())
}

func (s *sidecar) releaseLease(held *pb.Answer) {
	s.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})
}

func (b *bench) freezeFor(pattern, why string) {
	b.t.Helper()
	_, err := b.as("admin").CreateReservation(b.t.Context(), &pb.CreateReservationRequest{
		CommandId: ulid.Make().String(),
		Kind:      "freeze",
		On:        pattern,
		New:       true,
		Why:       why,
		Last:      durationpb.New(time.Minute),
	})
	require.NoError(b.t, err)
}

func (b *bench) storeKey(tenant string, state idempotency.State) {
	b.t.Helper()
	id := ulid.Make().String()
	r := idempotency.Record{Name: idempotency.Name{Tenant: tenant, Operation: "deploy", Key: id}, State: state, Attempt: id, BegunAt: b.clock.Now()}
	require.NoError(b.t, b.store.Transact(b.t.Context(), store.Batch{Keys: []idempotency.Name{r.Name}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Keys: []idempotency.Record{r}}, nil
	}))
}

func reportedEffect(sc string, at time.Time) *pb.Effect {
	return &pb.Effect{Id: ulid.Make().String(), Lease: ulid.Make().String(), Scope: sc, Epoch: 1, State: "succeeded", RetrySafety: "idempotent", StartedAt: timestamppb.New(at)}
}

// list calls a list method, and returns the rows as text, the token and the total.
func (b *bench) list(as, name string, fields map[string]any) (rows []string, next string, total int, err error) {
	service := pb.File_forgeyard_concurrency_v1_concurrency_proto.Services().ByName("ConcurrencyService")
	m := service.Methods().ByName(protoreflect.Name(name))
	in, out := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	for field, value := range fields {
		in.Set(m.Input().Fields().ByName(protoreflect.Name(field)), protoreflect.ValueOf(value))
	}
	err = b.dialOperatorAPI(as).Invoke(b.t.Context(), fmt.Sprintf("/%s/%s", service.FullName(), name), in, out)
	of := m.Output().Fields()
	for i, found := 0, out.Get(of.ByNumber(1)).List(); i < found.Len(); i++ {
		rows = append(rows, fmt.Sprint(found.Get(i).Message().Interface()))
	}
	return rows, out.Get(of.ByName("next_page_token")).String(), int(out.Get(of.ByName("total")).Int()), err
}

func TestEveryListHasPagesAndATotalOfWhatTheCallerSees(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for i, tenant := range append(slices.Repeat([]string{"acme"}, 5), "umbrella") {
		s, sc := b.join(fmt.Sprint("node-", i), tenant), fmt.Sprintf("%s/environment:free-%d", tenant, i)
		s.hold(sc)
		s.queueFor(sc, "next", 0)
		s.report = &pb.InspectResponse{Effects: []*pb.Effect{reportedEffect(sc, b.clock.Now())}}
		b.freezeFor(fmt.Sprintf("%s/device:%d-*", tenant, i), "audit")
		b.storeKey(tenant, idempotency.Unknown)
		_, err := b.as("admin").CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: []string{tenant}})
		require.NoError(t, err)
	}
	for _, c := range []struct{ name, size, state string }{
		{"ListLeases", "limit", ""}, {"ListWaiters", "limit", ""}, {"ListNodes", "limit", ""}, {"ListReservations", "limit", ""},
		{"ListIdempotency", "limit", ""}, {"ListIdempotency", "limit", "unknown"}, {"ListEffects", "page_size", ""}, {"ListJoinTokens", "limit", ""},
	} {
		fields := map[string]any{}
		if c.state != "" {
			fields["state"] = c.state
		}
		whole, next, total, err := b.list("acme-admin", c.name, fields)
		require.NoError(t, err)
		require.Equal(t, []any{5, "", 5}, []any{len(whole), next, total}, c.name)
		fields[c.size] = int32(2)
		for want := range slices.Chunk(whole, 2) {
			rows, next, total, err := b.list("acme-admin", c.name, fields)
			require.NoError(t, err)
			require.Equal(t, []any{want, 5, len(want) == 1}, []any{rows, total, next == ""}, c.name)
			fields["page_token"] = next
		}
	}
	_, token, _, _ := b.list("admin", "ListLeases", map[string]any{"limit": int32(1)})
	for name, fields := range map[string]map[string]any{"ListWaiters": {"page_token": token}, "ListLeases": {"page_token": token, "ended": true}} {
		_, _, _, err := b.list("admin", name, fields)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, "belongs to another list or to other filters")
	}
}

func TestSkipTotal_LeavesOutOnlyTheTotal(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for i := range 3 {
		s, sc := b.join(fmt.Sprint("node-", i), "acme"), fmt.Sprintf("acme/environment:free-%d", i)
		s.hold(sc)
		s.queueFor(sc, "next", 0)
		b.freezeFor(fmt.Sprintf("acme/device:%d-*", i), "audit")
		b.storeKey("acme", idempotency.Unknown)
	}
	for _, c := range []struct{ name, field, value string }{
		{"ListLeases", "tenant", "acme"}, {"ListWaiters", "tenant", "acme"}, {"ListReservations", "tenant", "acme"},
		{"ListIdempotency", "tenant", "acme"}, {"ListIdempotency", "state", "unknown"}, {"ListAudit", "scope", "*"},
	} {
		t.Run(c.name+" by "+c.field, func(t *testing.T) {
			counted, _, total, err := b.list("admin", c.name, map[string]any{c.field: c.value, "limit": int32(3)})
			require.NoError(t, err)
			require.GreaterOrEqual(t, total, 3)

			first, next, total, err := b.list("admin", c.name, map[string]any{c.field: c.value, "limit": int32(2), "skip_total": true})
			require.NoError(t, err)
			require.Zero(t, total)
			second, _, total, err := b.list("admin", c.name, map[string]any{c.field: c.value, "limit": int32(1), "page_token": next})
			require.NoError(t, err)
			require.GreaterOrEqual(t, total, 3, "the token also serves a request that counts")
			require.Equal(t, counted, append(first, second...))
		})
	}
}

func TestCountsAreExactBeyondTheLargestPage(t *testing.T) {
	t.Parallel()
	const many = coordinator.MaxRows + 7
	b := setup(t)
	s := b.join("node-a", "acme")
	sc, err := scope.Parse("acme/runner-fleet:big")
	require.NoError(t, err)
	require.NoError(t, b.store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (c store.Changes, _ error) {
		for i := range many {
			c.Leases = append(c.Leases, lease.Lease{ID: fmt.Sprint(i), Scope: sc, Session: s.session, Epoch: epoch.Epoch(i + 1), State: lease.Live})
		}
		c.Leases[0].State = lease.Draining
		return c, nil
	}))
	st, err := b.as("reader").GetStatus(t.Context(), &pb.GetStatusRequest{})
	require.NoError(t, err)
	require.Equal(t, []int32{many - 1, 1}, []int32{st.GetLeasesLive(), st.GetLeasesDraining()})
	nodes, err := b.as("reader").ListNodes(t.Context(), &pb.ListNodesRequest{})
	require.NoError(t, err)
	require.EqualValues(t, many, nodes.GetNodes()[0].GetLeases())
	list, err := b.as("reader").ListLeases(t.Context(), &pb.ListLeasesRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetLeases(), 1000)
	require.EqualValues(t, many, list.GetTotal())
}

// Field case FC-86: Anybody could revoke the leases of others (https://github.com/etcd-io/etcd/issues/8031). Key names
// were visible to clients without the right to read them (https://nvd.nist.gov/vuln/detail/CVE-2023-32082).
// Here: Each right is a role of its own. Scopes of other tenants are not shown.
func TestFC86_NoRowNamesAScopeThatTheCallerDoesNotRead(t *testing.T) {
	t.Parallel()
	const mine, kept = "acme/environment:eu-1", "acme/environment:eu-2"
	for _, secret := range []string{"umbrella/environment:secret", "acme/environment:secret"} {
		b := setup(t)
		s := b.join("node-a", "acme", "umbrella")
		s.releaseLease(s.hold(kept))
		s.hold(secret + "-held")
		s.queueForBoth(kept, secret+"-held")
		s.hold(mine)
		held := s.hold(secret)
		s.queueForBoth(secret, mine)
		s.report = &pb.InspectResponse{Effects: []*pb.Effect{reportedEffect(secret, b.clock.Now())}}
		b.freezeFor(secret, "the secret launch")
		b.freezeFor("acme/environment:eu-9*", "together with "+secret+".")
		b.storeKey("acme", idempotency.Unknown)
		s.releaseLease(held) // the request is parked now
		b.join("node-b", "acme").report = &pb.InspectResponse{}
		_, err := b.as("admin").RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "node-b", Tenants: []string{"acme"}, Reason: "it broke " + secret})
		require.NoError(t, err)

		api, ctx := b.serviceForReader("acme/environment:eu-*")
		var all string
		said := func(m proto.Message, err error) string {
			t.Helper()
			require.NoError(t, err)
			all += fmt.Sprintln(m)
			return fmt.Sprint(m)
		}
		require.Contains(t, said(api.ListWaiters(ctx, &pb.ListWaitersRequest{Scope: mine})), "waits for "+operator.HiddenScope)
		require.Contains(t, said(api.ExplainScope(ctx, &pb.ExplainScopeRequest{Scope: kept})), "when these are free too: "+operator.HiddenScope)
		require.Contains(t, said(api.ListReservations(ctx, &pb.ListReservationsRequest{})), "together with "+operator.HiddenScope+".")
		require.Contains(t, said(api.ListNodes(ctx, &pb.ListNodesRequest{})), "it broke "+operator.HiddenScope)
		require.Regexp(t, `leases_live: ?1\b`, said(api.GetStatus(ctx, &pb.GetStatusRequest{})))
		said(api.ExplainScope(ctx, &pb.ExplainScopeRequest{Scope: mine}))
		said(api.ListLeases(ctx, &pb.ListLeasesRequest{Ended: true}))
		require.Empty(t, said(api.ListWaiters(ctx, &pb.ListWaitersRequest{Q: "secret"})), "a search is no way to guess a name")
		require.Empty(t, said(api.ListWaiters(ctx, &pb.ListWaitersRequest{Scope: secret})))
		require.Empty(t, said(api.ListLeases(ctx, &pb.ListLeasesRequest{Scope: secret[:len(secret)-1] + "*"})))
		require.Empty(t, said(api.ListEffects(ctx, &pb.ListEffectsRequest{})))
		require.Empty(t, said(api.ListIdempotency(ctx, &pb.ListIdempotencyRequest{})), "keys belong to a whole tenant")
		_, err = b.as("admin").RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "node-a", Reason: "stolen"})
		require.NoError(t, err)
		b.advanceClock(time.Second)
		require.Contains(t, said(api.ListWaiters(ctx, &pb.ListWaitersRequest{State: "left"})), operator.HiddenScope)
		require.NotContains(t, all, "secret")
		require.NotContains(t, all, "umbrella")
	}
}

func TestWaitersHavePositionsWithEveryFilter(t *testing.T) {
	t.Parallel()
	const short, long = "acme/environment:free-short", "acme/environment:free-long"
	b := setup(t)
	s := b.join("node-a", "acme")
	s.hold(short)
	s.hold(long)
	for _, wait := range []func(){func() { s.queueFor(long, "first", 0) }, func() { s.queueFor(long, "second", 0) }, func() { s.queueForBoth(short, long) }} {
		wait()
		b.clock.Advance(time.Millisecond)
	}
	for r, want := range map[*pb.ListWaitersRequest][]int32{
		{}: {1, 2, 3}, {Scope: short}: {1}, {Scope: "acme/*-long"}: {1, 2, 3}, {Holder: "controller:second"}: {2}, {Q: "SECOND", Node: "node-a"}: {2},
		{State: "parked"}: nil, {Tenant: "umbrella"}: nil,
	} {
		list, err := b.as("admin").ListWaiters(t.Context(), r)
		require.NoError(t, err)
		var got []int32
		for _, w := range list.GetWaiters() {
			got = append(got, w.GetPosition())
		}
		require.Equal(t, want, got, "%v", r)
	}
}

func TestANodeWithMoreEffectsThanTheLimitIsNamed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").report = &pb.InspectResponse{Effects: []*pb.Effect{reportedEffect(queued, b.clock.Now()), reportedEffect(queued, b.clock.Now())}}
	for limit, want := range map[int32][]string{1: {"node-a"}, 2: nil} {
		list, err := b.as("reader").ListEffects(t.Context(), &pb.ListEffectsRequest{Limit: limit})
		require.NoError(t, err)
		require.Len(t, list.GetEffects(), int(limit))
		require.Equal(t, want, list.GetCutNodes())
	}
}
