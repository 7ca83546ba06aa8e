package rpc_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// postDecision sends a decision as the administrator, and returns the answer.
func (b *bench) postDecision(path string, body map[string]any) map[string]any {
	b.t.Helper()
	code, answer := b.rest("POST", "/v1/concurrency/"+path, "admin", body)
	require.Equal(b.t, 200, code, answer)
	return answer
}

func withID(body map[string]any) map[string]any {
	body["command_id"] = ulid.Make().String()
	return body
}

// listAuditActions follows the pages of a list, and returns its actions.
func (b *bench) listAuditActions(who string, r *pb.ListAuditRequest) (actions []string) {
	b.t.Helper()
	for r.Limit = 2; ; {
		list, err := b.as(who).ListAudit(b.t.Context(), r)
		require.NoError(b.t, err)
		for _, e := range list.GetEntries() {
			actions = append(actions, e.GetAction())
		}
		r.PageToken = list.GetNextPageToken()
		if r.PageToken == "" {
			require.Len(b.t, actions, int(list.GetTotal()))
			return actions
		}
	}
}

func TestWhatPeopleDidSinceATimeIsOneList(t *testing.T) {
	t.Parallel()
	const prod, foreign = "acme/environment:prod", "umbrella/environment:secret"
	b := setup(t)
	node := b.join("node-a", "acme", "umbrella")
	b.postDecision("join-tokens", map[string]any{"tenants": []string{"acme"}})
	b.clock.Advance(time.Second)
	since := timestamppb.New(b.clock.Now())

	node.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(node.hold(queued)), Why: "released"}}})
	held, other := node.hold(prod), node.acquire(foreign)
	b.postDecision("requests/"+node.queueFor(prod, "hotfix", 0)+"/prioritize", withID(map[string]any{"priority": 9, "reason": "before " + foreign}))
	b.postDecision("force-release", withID(map[string]any{"scope": foreign, "epoch": other.GetEpoch(), "reason": "stuck"}))
	b.postDecision("force-release", withID(map[string]any{"scope": prod, "epoch": held.GetEpoch(), "reason": "stuck"}))
	b.postDecision("join-tokens", map[string]any{"tenants": []string{"acme"}})

	ofAcme := []string{"lease-draining", "force-released", "priority-changed"}
	require.Equal(t, []string{"join-token-made", "lease-draining", "force-released", "lease-force-released", "force-released", "priority-changed"},
		b.listAuditActions("admin", &pb.ListAuditRequest{By: "people", Since: since}))
	require.Equal(t, ofAcme, b.listAuditActions("reader", &pb.ListAuditRequest{By: "people", Since: since}))
	require.Equal(t, ofAcme, b.listAuditActions("acme-admin", &pb.ListAuditRequest{Actor: "admin"}))
	require.Equal(t, append(ofAcme, "lease-released"), b.listAuditActions("admin", &pb.ListAuditRequest{Scope: "acme/*"}))
	require.Empty(t, b.listAuditActions("reader", &pb.ListAuditRequest{Scope: "umbrella/*"}))
	require.Equal(t, []string{"join-token-made"}, b.listAuditActions("admin", &pb.ListAuditRequest{Until: since}))
	require.Equal(t, []string{"join-token-made", "join-token-made"}, b.listAuditActions("admin", &pb.ListAuditRequest{}), "nodes and tokens, as ever")

	code, list := b.rest("GET", "/v1/concurrency/audit?action=priority-changed&action=lease-released&node=node-a&since="+
		url.QueryEscape(since.AsTime().Format(time.RFC3339)), "reader", nil)
	require.Equal(t, 200, code, list)
	require.Len(t, list["entries"], 2)
	require.Contains(t, list["entries"].([]any)[0].(map[string]any)["reason"], "to 9: before a scope that you cannot see")
	for path, want := range map[string]int{
		"audit": 403, "audit/verify": 403, "audit?by=robots": 400, "audit?scope=acme/nonsense*": 400, "audit?actor=%00": 400, "audit?scope=acme/*%00": 400,
		"audit?since=2027-01-02T00:00:00Z&until=2027-01-01T00:00:00Z": 400, "audit?scope=" + foreign: 404,
		// On any day, one range of each pair is in the wrong order if its ends are read alone.
		"audit?since=monday&until=friday": 200, "audit?since=friday&until=monday": 200,
		"audit?since=22:00&until=06:00": 200, "audit?since=06:00&until=22:00": 200,
	} {
		code, problem := b.rest("GET", "/v1/concurrency/"+path, "reader", nil)
		require.Equal(t, want, code, "%s: %v", path, problem)
	}
	code, verified := b.rest("GET", "/v1/concurrency/audit/verify", "admin", nil)
	require.Equal(t, []any{200, true, "8"}, []any{code, verified["intact"], verified["lines"]})
}
