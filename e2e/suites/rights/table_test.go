package rights_test

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/forgeyard/concurrency/e2e/cluster"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestEveryCallOfThePeoplesPortHasARow(t *testing.T) {
	t.Parallel()
	withoutOperator := []protoreflect.Name{"LocalService", "HoldService", "HeldDeviceService", "CancelService", "DeliveryService", "KeepAliveService", "OwnerService", "NodeService", "SessionService", "HistoryService", "EnrollmentService"}
	rows := slices.Concat(allActions()...)
	protoregistry.GlobalFiles.RangeFilesByPackage(wire, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			s := file.Services().Get(i)
			for j := range s.Methods().Len() {
				call := fmt.Sprint(s.Name(), ".", s.Methods().Get(j).Name())
				hasRow := slices.ContainsFunc(rows, func(a action) bool { return a.call == call })
				assert.True(t, hasRow || slices.Contains(withoutOperator, s.Name()), "%s has no row in actions_test.go", call)
			}
		}
		return true
	})
}

// Promise: An operator acts only within their roles and patterns, and a reload removes a token.
// Limit: Each replica must be reloaded.
func TestEveryRoleOnEveryActionThroughEveryDoor(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	var tokens []any
	for _, c := range allCallers()[1:] {
		var grants []map[string]any
		for _, g := range c.grants {
			grants = append(grants, g.config())
		}
		tokens = append(tokens, s.tokenEntry(c.name, grants...))
	}
	s.installTokens(tokens...)
	table := table{stack: s, root: overGRPC(s), values: map[string]*strings.Replacer{}}
	nodes := map[string]node{"acme": s.startNode("node-of-acme", "acme"), "umbrella": s.startNode("node-of-umbrella", "umbrella")}
	for _, target := range allTargets() {
		table.populateTarget(target, nodes[target.tenant])
	}
	knocks := map[string]performFunc{}
	for _, d := range allAPIs() {
		knocks[d.name] = d.open(s)
	}
	for _, a := range slices.Concat(allActions()...) {
		for _, d := range allAPIs() {
			t.Run(a.name+"/"+d.name, func(t *testing.T) { table.checkAction(t, a, d, knocks[d.name]) })
		}
	}
}

// table is an authority with something of every kind on each target.
type table struct {
	*stack
	root   performFunc
	values map[string]*strings.Replacer // by the scope of a target
}

// responseField performs an action as root, and returns a field of its answer.
func (b table) responseField(name, call, request string) string {
	r, err := b.root(root, action{call: call, request: request})
	assert.NoError(b.t, err)
	assert.Equal(b.t, allowed, r.verdict, r.text)
	if found := regexp.MustCompile(`"` + name + `":\s+"([^"]+)"`).FindStringSubmatch(r.text); found != nil {
		return found[1]
	}
	return ""
}

// populateTarget gives a target a holder, a waiter, a reservation, a freeze, an idempotency key, and
// a blocked neighbour with an unknown effect.
func (b table) populateTarget(t target, n node) {
	ctx, pid := b.t.Context(), int32(os.Getpid())
	n.acquireScope(t.scope)
	go n.awaitGrant(t.scope, "waiter")
	blocked := n.acquireScope(t.scope + "-blocked")
	begun, err := n.BeginEffect(ctx, &pb.BeginEffectRequest{HoldKey: blocked.GetHoldKey(), Provider: "helm", Operation: "upgrade", Pid: pid})
	require.NoError(b.t, err)
	_, err = n.FinishEffect(ctx, &pb.FinishEffectRequest{HoldKey: blocked.GetHoldKey(), Effect: begun.GetEffect().GetId(), Outcome: "unknown", Reason: "test"})
	require.NoError(b.t, err)
	n.releaseHold(blocked)
	attempt := ulid.Make().String()
	_, err = n.BeginKey(ctx, &pb.BeginKeyRequest{Name: &pb.IdempotencyKey{Tenant: t.tenant, Operation: "deploy", Subject: "s", Key: attempt}, Content: "c", Pid: pid, Attempt: attempt})
	require.NoError(b.t, err)

	in := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(time.RFC3339) }
	from, until := in(24*time.Hour), in(26*time.Hour)
	reserve := func(kind, on string) string {
		return b.responseField("id", service+"CreateReservation", fmt.Sprintf(`{"command_id":%q,"kind":%q,"on":%q,"why":"test","owner":"qa","starts_at":%q,"expires_at":%q}`,
			ulid.Make(), kind, on, from, in(25*time.Hour)))
	}
	var waiter string
	b.waitUntil(func() bool {
		waiter = b.responseField("(?:id|request)", service+"ListWaiters", fmt.Sprintf(`{"scope":%q}`, t.scope))
		return waiter != ""
	})
	b.values[t.scope] = strings.NewReplacer("{scope}", t.scope, "{tenant}", t.tenant, "{node}", "node-of-"+t.tenant, "{attempt}", attempt, "{waiter}", waiter,
		"{from}", from, "{until}", until, "{reservation}", reserve("units", t.scope+"-reserved"), "{freeze}", reserve("freeze", t.scope+"-closed-*"))
}

// fillAction returns the action with the values of a target, a new command id and a new join token.
func (b table) fillAction(a action, t target) action {
	token := ""
	if strings.Contains(a.request, "{join token}") {
		token = b.responseField("fingerprint", service+"CreateJoinToken", fmt.Sprintf(`{"tenants":[%q]}`, t.tenant))
	}
	fresh := strings.NewReplacer("{new}", ulid.Make().String(), "{join token}", token)
	for _, text := range []*string{&a.request, &a.command, &a.page, &a.lists} {
		*text = fresh.Replace(b.values[t.scope].Replace(*text))
	}
	return a
}

// checkAction tries an action for each caller on each target.
func (b table) checkAction(t *testing.T, a action, d api, through performFunc) {
	sample := d.costly && os.Getenv("LONG") == ""
	var cells errgroup.Group
	cells.SetLimit(8)
	tried := map[string]bool{}
	for _, c := range allCallers() {
		for _, target := range allTargets() {
			want := d.expected(c, a, target)
			role, _, _ := strings.Cut(c.name, "-")
			if sample && tried[role+string(want)] {
				continue
			}
			tried[role+string(want)] = true
			cells.Go(func() error {
				a := b.fillAction(a, target)
				r, err := through(c.name, a)
				if err == nil {
					assert.Equal(t, want, r.verdictFor(a), "%s on %s: %s", c.name, target.scope, r.text)
					assert.Empty(t, c.foreignNames(a, r), "%s on %s: %s", c.name, target.scope, r.text)
				}
				return err
			})
		}
	}
	if err := cells.Wait(); !errors.Is(err, errNoWay) {
		require.NoError(t, err)
	}
}

// verdictFor returns the verdict of a reply to an action.
func (r reply) verdictFor(a action) verdict {
	namesRole := strings.Contains(r.text, "lacks the role concurrency.")
	switch {
	case r.verdict == denied && !namesRole:
		return "denied without the name of the role"
	case r.verdict == allowed && namesRole: // one of many scopes
		return denied
	case r.verdict == allowed && !strings.Contains(r.text, a.lists):
		return hidden
	case r.verdict == "" && strings.Contains(r.text, "must be a tenant that you can see"):
		return hidden
	case r.verdict == "" && a.refusal != "" && strings.Contains(r.text, a.refusal):
		return allowed
	}
	return r.verdict
}

// foreignNames lists the scopes that a reply names although the caller has no role on them, and
// has not named them itself.
func (c caller) foreignNames(a action, r reply) (names []string) {
	for _, t := range allTargets() {
		if strings.Contains(r.text, t.scope) && !strings.Contains(a.request, t.scope) && !c.hasRole(t, onScope, read, acquire, manage, force) {
			names = append(names, t.scope)
		}
	}
	return names
}
