package localapi

import (
	"maps"
	"os"
	"slices"
	"sort"
	"syscall"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/transport/compat"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// noticeToEvent returns the event of a hold, with those of the other holds of its request. It is
// final when all of them are.
func (v *service) noticeToEvent(n node.Notice) *pb.HoldEvent {
	hadNoFence := n.Term.Unfenced && !slices.ContainsFunc(n.More, func(t ownership.Term) bool { return !t.Unfenced })
	e := v.termToEvent(n.Term, true)
	e.LackedFence = hadNoFence && n.Term.ExpectsFence()
	e.OutlastsSilence = n.OutlastsSilence
	if n.KeepAliveInterval > 0 {
		e.KeepAliveInterval = durationpb.New(n.KeepAliveInterval)
	}
	for _, t := range n.More {
		more := v.termToEvent(t, true)
		more.LackedFence = hadNoFence && t.ExpectsFence()
		e.Final = e.Final && more.GetFinal()
		e.More = append(e.More, more)
	}
	return e
}

// showAsWaiting returns the notice of a request under way in a form that its caller does not take for a grant.
func showAsWaiting(n node.Notice) node.Notice {
	n.State = ownership.Waiting
	n.More = slices.Clone(n.More)
	for i := range n.More {
		n.More[i].State = ownership.Waiting
	}
	return n
}

// termToEvent converts instants to durations from now. Only the holder gets the key.
func (v *service) termToEvent(t ownership.Term, own bool) *pb.HoldEvent {
	now := v.s.cfg.Clock.Boot()
	_, unknown := v.s.cfg.Effects.Counts(t.Lease)
	e := &pb.HoldEvent{
		Scope:              t.Scope.String(),
		Lease:              t.Lease,
		Epoch:              uint64(t.Token()),
		Shared:             t.Grant.Shared,
		State:              string(t.State),
		Reason:             string(t.Reason),
		Detail:             t.Detail,
		Holder:             wire.ToSummary(t.Successor),
		Owner:              wire.ToHolder(t.Holder),
		UnknownEffects:     int32(unknown),
		Final:              t.State == ownership.Lost || t.State == ownership.Unowned,
		Settling:           t.Settling,
		Cleaning:           t.Cleaning,
		Cause:              t.Cause,
		Site:               t.Site,
		Purpose:            string(t.Purpose),
		SupersededBy:       t.SupersededBy,
		SupersededByHolder: wire.ToSuperseding(t.SupersededBy),
		BlockNotice:        t.BlockNotice,
	}
	if t.StoreFailure != "" {
		e.StoreFailure = new(t.StoreFailure)
	}
	if now.Before(t.RetryAt) {
		e.RetryAfter = remainingDuration(t.RetryAt, now)
	}
	if t.Place != nil {
		setQueuePosition(e, *t.Place)
	}
	if t.State.IsHeld() || t.State == ownership.Releasing {
		e.UncertainIn = remainingDuration(t.UncertainAt, now)
		e.KillIn = remainingDuration(t.KillAt, now)
		e.DeadlineIn = remainingDuration(t.Deadline, now)
		e.KillAtBoottime, e.DeadlineAtBoottime = int64(t.KillAt), int64(t.Deadline)
		e.Fence, e.Warning = string(t.Grant.Fence), t.Grant.Warning
		e.UntiedDevice = t.Grant.IsUntied
		for _, slot := range t.Grant.Slots.List() {
			e.Slots = append(e.Slots, int32(slot))
		}
		if t.Grant.Labels != "" {
			e.Labels = maps.Collect(t.Grant.Labels.All())
		}
		if t.GraceUntil != 0 {
			e.Grace, e.UncertainSince = durationpb.New(t.GraceUntil.Sub(t.Deadline)), int64(t.UncertainSince)
		}
		if t.EndsAt != 0 {
			e.EndsIn, e.EndsWhy = remainingDuration(t.EndsAt, now), t.EndsWhy
		}
	}
	if own {
		e.HoldKey = t.Key.Secret()
		if t.State != ownership.Unowned {
			e.BaseUrls = v.s.cfg.BaseURLs(t.Key)
			e.Addresses = v.s.cfg.Addresses(t.Key)
			e.Hosts = v.s.cfg.Hosts(t.Key)
			e.HostsProxy = v.s.cfg.Proxy()
		}
		if len(e.BaseUrls) > 0 || len(e.Addresses) > 0 {
			e.NetworkNamespace = v.s.namespace
		}
	}
	return e
}

func setQueuePosition(e *pb.HoldEvent, p ownership.Place) {
	e.Request = p.Request
	e.Position = int32(p.Position)
	e.Parked = p.Parked
	e.ParkedReason = string(p.ParkedFor)
	e.Forecast = p.Forecast
	if p.BlockID != "" {
		e.BlockId = new(p.BlockID)
	}
	if p.Usual > 0 {
		e.UsualDuration = durationpb.New(p.Usual)
	}
	for _, a := range p.Ahead {
		e.Ahead = append(e.Ahead, &pb.Ahead{
			Request:  a.Request,
			Holder:   wire.ToHolder(a.Holder),
			Scope:    a.Scope.String(),
			Since:    wire.ToTime(a.Since),
			Priority: int32(a.Priority),
			Why:      a.Why,
			Origin:   wire.ToOrigin(a.Origin),
		})
	}
}

func remainingDuration(at, now boottime.Instant) *durationpb.Duration {
	return durationpb.New(max(at.Sub(now), 0))
}

// buildStatus includes only the holds that the peer may see.
func (v *service) buildStatus(peer Peer, held []node.Held) *pb.StatusResponse {
	s := v.s.cfg.Keeper.Status()
	out := &pb.StatusResponse{
		Node:      v.s.cfg.Node,
		Session:   s.Session,
		Authority: v.s.cfg.Uplink(),
		Connected: v.s.cfg.Uplink() != "",
		State:     s.State,
		Detail:    s.Detail,
		Software:  v.s.cfg.Software,
		Proxy:     v.s.cfg.Proxy(),
		Abilities: compat.List(),
		Providers: v.s.cfg.Providers(),
		Site:      v.s.cfg.Site(),
		Warning:   v.s.cfg.Warning(),
		Witness:   s.Witness,
	}
	if s.ConfirmedAgo >= 0 {
		out.ConfirmedAgo = durationpb.New(s.ConfirmedAgo.Round(time.Millisecond))
	}
	for _, h := range held {
		if peer.canSeeHoldOf(h.UID) {
			e := v.termToEvent(h.Term, peer.canUseHoldOf(h.UID))
			e.InFlight = int32(h.InFlight)
			if h.Survivors != "" {
				e.Detail = "waits for the end of " + h.Survivors
			}
			if n, known := v.s.cfg.CountAdmitted(h.Term.Lease); known {
				e.FencedRequests = &n
			}
			if peer.canUseHoldOf(h.UID) {
				e.Lineage = h.Lineage
				e.DetachedFor = v.remainingDetachTime(h.Binding)
				e.Job = string(h.Job)
			}
			e.Link = h.Link
			if h.By != "" {
				e.By = &h.By
			}
			out.Holds = append(out.Holds, e)
		}
	}
	sort.SliceStable(out.Holds, func(i, j int) bool { return out.Holds[i].GetScope() < out.Holds[j].GetScope() })
	return out
}

func fileOwnerUID(info os.FileInfo) uint32 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Uid
	}
	return ^uint32(0)
}
