package localapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// maxWait bounds the wait of a request. What a scope admits, the authority's policies say.
const maxWait = lease.MaxWait

// parseHoldRequest validates the fields that Hold and Acquire share.
func (v *service) parseHoldRequest(ctx context.Context, peer Peer, r *pb.HoldRequest) (node.Request, error) {
	out := node.Request{Wait: r.GetWait().AsDuration(), CommandID: r.GetCommandId(), UID: peer.UID, Grace: r.GetGrace()}
	if out.Wait < 0 || out.Wait > maxWait {
		return out, &inputError{"wait", out.Wait.String(), "must be between 0 and 168h"}
	}
	if err := checkCommandID(out.CommandID); err != nil {
		return out, err
	}
	out.Purpose = cmp.Or(lease.Purpose(r.GetPurpose()), lease.Work)
	if out.Purpose != lease.Work && out.Purpose != lease.Reconcile {
		return out, &inputError{"purpose", r.GetPurpose(), "must be work or reconcile"}
	}
	if err := checkTextLengths(r); err != nil {
		return out, err
	}
	parse := parseScopes
	if len(r.GetAny()) > 0 {
		parse = v.parseDeviceAsks
	}
	scopes, err := parse(r)
	if err != nil {
		return out, err
	}
	out.Ask, out.More = scopes[0], scopes[1:]
	if out.Holder, err = parseHolder(peer, r.GetHolder()); err != nil {
		return out, err
	}
	if out.Manner, err = parseOptions(r); err != nil {
		return out, err
	}
	if out.CheckFor, err = parseCheckedJob(r); err != nil {
		return out, err
	}
	out.Job, out.Callers = ownership.Job(r.GetJob()), v.listCallers(ctx, peer, r)
	out.Parent, err = v.findParentKey(ctx, r.GetParent())
	return out, err
}

// listCallers returns node.Request.Callers. It reads the ancestors from /proc only if the node can use them:
// to nest a request that has a lineage, or to tie requests for the grace.
func (v *service) listCallers(ctx context.Context, peer Peer, r *pb.HoldRequest) []node.Binding {
	mayHaveLineage := r.GetLineage() != "" || r.GetParent() != ""
	switch {
	case mayHaveLineage || v.s.cfg.MaxPause > 0:
		return ancestryFromContext(ctx)
	case peer.StartTime == 0:
		return nil
	}
	return []node.Binding{{PID: peer.PID, StartTime: peer.StartTime}}
}

// parseScopes reads the scopes, the first of which stands for all.
func parseScopes(r *pb.HoldRequest) ([]node.Ask, error) {
	var out []node.Ask
	all := append([]*pb.HoldAsk{{
		Scope: r.GetScope(), Units: r.GetUnits(), ExpectedVersion: r.ExpectedVersion, Reservation: r.GetReservation(),
	}}, r.GetMore()...)
	if len(all) > lease.MaxScopes {
		return nil, &inputError{"more", fmt.Sprint(len(all) - 1), fmt.Sprintf("a request names at most %d scopes", lease.MaxScopes)}
	}
	for i, m := range all {
		field := "scope"
		if i > 0 {
			field = fmt.Sprintf("more[%d].scope", i-1)
		}
		s, err := scope.Parse(m.GetScope())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", field, err)
		}
		if slices.ContainsFunc(out, func(a node.Ask) bool { return a.Scope == s }) {
			return nil, &inputError{field, m.GetScope(), "is named twice: ask once, for all units"}
		}
		if m.GetUnits() < 0 {
			return nil, &inputError{"units", fmt.Sprint(m.GetUnits()), "must be above 0"}
		}
		out = append(out, node.Ask{Scope: s, Units: int(m.GetUnits()), Expected: (*epoch.Epoch)(m.ExpectedVersion), Reservation: m.GetReservation()})
	}
	return out, nil
}

func parseOptions(r *pb.HoldRequest) (node.Manner, error) {
	out := node.Manner{
		Patient: r.GetPatient(), Mode: lease.Mode(r.GetMode()), Priority: int(r.GetPriority()), Ordinal: r.GetOrdinal(),
		Lineage: r.GetLineage(), Operation: lease.Operation(r.GetOperation()), Heir: r.GetHeir(), Waited: r.GetWaited().AsDuration(),
		KeepFor: r.GetKeepFor().AsDuration(), IfKept: r.GetIfKept(), Confined: r.GetConfined(), FormerRequest: r.GetFormerRequest(),
		Override: r.GetOverrideFreeze(), Origin: lease.Origin{Link: r.GetLink(), By: r.GetBy()},
	}
	if invalid, ok := errors.AsType[*lease.OriginError](out.Origin.Validate()); ok {
		return out, &inputError{invalid.Field, "(not shown)", invalid.Problem}
	}
	if out.Waited < 0 || out.Waited > maxWait {
		return out, &inputError{"waited", out.Waited.String(), "must be between 0 and 168h"}
	}
	if _, err := ulid.ParseStrict(out.FormerRequest); err != nil && out.FormerRequest != "" {
		return out, &inputError{"former_request", out.FormerRequest, "must be a ULID"}
	}
	if out.Mode != "" && !slices.Contains(lease.Modes(), out.Mode) {
		return out, &inputError{"mode", r.GetMode(), "must be " + lease.ModeNames()}
	}
	if out.Priority < 0 || out.Priority > waitqueue.MaxPriority {
		return out, &inputError{"priority", fmt.Sprint(out.Priority), fmt.Sprintf("must be between 0 and %d", waitqueue.MaxPriority)}
	}
	return out, checkKeep(out)
}

// findParentKey finds the hold in which a request is nested.
func (v *service) findParentKey(ctx context.Context, text string) (ownership.Key, error) {
	if text == "" {
		return ownership.Key{}, nil
	}
	key, _, err := v.findCallerHold(ctx, text)
	if errors.Is(err, node.ErrNoHold) {
		return key, &inputError{"parent", "", "must be the key of a hold of yours that has not ended"}
	}
	return key, err
}

func parseHolder(peer Peer, m *pb.Holder) (lease.Holder, error) {
	h := wire.FromHolder(m)
	if h == (lease.Holder{}) {
		h = lease.Holder{Kind: lease.HolderController, ID: fmt.Sprintf("%s-%d", peer.Name, peer.PID)}
	}
	if !slices.Contains(lease.HolderKinds(), h.Kind) {
		return h, &inputError{"holder.kind", string(h.Kind), fmt.Sprintf("must be one of %v", lease.HolderKinds())}
	}
	if h.ID == "" || len(h.ID) > lease.MaxName {
		return h, &inputError{"holder.id", h.ID, "must have 1 to 200 characters"}
	}
	return h, nil
}

// parseBinding says what an acquired hold is bound to.
func parseBinding(peer Peer, r *pb.HoldRequest) (node.Binding, error) {
	if d := r.GetDetach(); d != nil {
		if r.GetPid() != 0 {
			return node.Binding{}, &inputError{"pid", fmt.Sprint(r.GetPid()), "must be absent beside detach"}
		}
		if d.AsDuration() <= 0 || d.AsDuration() > 24*time.Hour {
			return node.Binding{}, &inputError{"detach", d.AsDuration().String(), "must be above 0 and at most 24h"}
		}
		return node.Binding{Detach: d.AsDuration()}, nil
	}
	return newProcessBinding(peer, int(r.GetPid()))
}
