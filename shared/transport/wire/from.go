package wire

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// FromVersion converts; nil is the zero version.
func FromVersion(v *pb.SetVersion) lease.SetVersion {
	return lease.SetVersion{Generation: epoch.Generation(v.GetGeneration()), Version: v.GetVersion()}
}

func FromHolder(h *pb.Holder) lease.Holder {
	return lease.Holder{Kind: lease.HolderKind(h.GetKind()), ID: h.GetId()}
}

// FromTime is the zero time for nil.
func FromTime(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

// FromSuperseding returns SupersededBy, "kind id". It reads the text only when the
// sender knows no holder field.
func FromSuperseding(h *pb.Holder, text string) string {
	if h == nil {
		return text
	}
	return h.GetKind() + " " + h.GetId()
}

// FromLease converts. Its own limit stays a duration on the message: it counts
// from the sending of the request.
func FromLease(m *pb.Lease) (lease.Lease, error) {
	s, err := scope.Parse(m.GetScope())
	if err != nil {
		return lease.Lease{}, fmt.Errorf("lease %s: %w", m.GetId(), err)
	}
	l := lease.Lease{
		ID:           m.GetId(),
		Scope:        s,
		Exclusive:    m.GetExclusive(),
		Holder:       FromHolder(m.GetHolder()),
		Session:      m.GetSession(),
		Node:         m.GetNode(),
		Epoch:        epoch.Epoch(m.GetEpoch()),
		Purpose:      lease.Purpose(m.GetPurpose()),
		State:        lease.State(m.GetState()),
		AcquiredAt:   FromTime(m.GetAcquiredAt()),
		ClaimBy:      FromTime(m.GetClaimBy()),
		MaxUntil:     FromTime(m.GetMaxUntil()),
		EndedAt:      FromTime(m.GetEndedAt()),
		EndReason:    lease.EndReason(m.GetEndReason()),
		EndedBy:      m.GetEndedBy(),
		EndDetail:    m.GetEndDetail(),
		Unknown:      int(m.GetUnknownEffects()),
		Unsettled:    m.GetUnsettled(),
		Accounted:    m.GetAccounted(),
		Confirm:      m.GetConfirm(),
		Supersedable: m.GetSupersedable(),
		Ordinal:      m.GetOrdinal(),
		Lineage:      m.GetLineage(),
		SupersededBy: FromSuperseding(m.GetSupersededByHolder(), m.GetSupersededBy()),
		Origin:       FromOrigin(m.GetOrigin()),
		Marks:        convertMarks[lease.Mark](m.GetMarks()),
		OnUncleanEnd: lease.OnUncleanEnd(m.GetOnUncleanEnd()),
	}
	for _, slot := range m.GetSlots() {
		l.Slots = append(l.Slots, int(slot))
	}
	if l.Labels, err = device.NewLabels(m.GetLabels()); err != nil {
		return lease.Lease{}, fmt.Errorf("lease %s: %w", m.GetId(), err)
	}
	return l, nil
}

// FromSummary converts; nil stays nil.
func FromSummary(m *pb.Summary) (*lease.Summary, error) {
	if m == nil {
		return nil, nil
	}
	s, err := scope.Parse(m.GetScope())
	if err != nil {
		return nil, fmt.Errorf("holder: %w", err)
	}
	return &lease.Summary{
		Scope:     s,
		Lease:     m.GetLease(),
		Holder:    FromHolder(m.GetHolder()),
		Node:      m.GetNode(),
		Epoch:     epoch.Epoch(m.GetEpoch()),
		State:     lease.State(m.GetState()),
		Since:     FromTime(m.GetSince()),
		Alive:     m.GetAlive(),
		ExpiresIn: m.GetExpiresIn().AsDuration(),
		Origin:    FromOrigin(m.GetOrigin()),
		Until:     FromTime(m.GetUntil()),
		Shared:    m.GetShared(),
		KeptBy:    FromHolder(m.GetKeptBy()),
	}, nil
}

// FromAnswer converts. Remaining is the smaller of the session's and the
// lease's own, as the gate trusts it.
func FromAnswer(m *pb.Answer) (lease.Answer, error) {
	a := lease.Answer{
		Code:       lease.Code(m.GetCode()),
		Reason:     lease.Reason(m.GetReason()),
		Detail:     m.GetDetail(),
		Site:       m.GetSite(),
		Version:    FromVersion(m.GetVersion()),
		Epoch:      epoch.Epoch(m.GetEpoch()),
		Receipt:    m.GetReceipt(),
		Remaining:  m.GetRemaining().AsDuration(),
		RetryAfter: m.GetRetryAfter().AsDuration(),
		Delegate:   m.GetDelegate().AsDuration(),
	}
	var err error
	if a.Holder, err = FromSummary(m.GetHolder()); err != nil {
		return a, err
	}
	if m.GetLease() != nil {
		l, err := FromLease(m.GetLease())
		if err != nil {
			return a, err
		}
		a.Lease = &l
	}
	for i, more := range m.GetMore() {
		l, err := FromLease(more)
		if err != nil {
			return a, err
		}
		a.More = append(a.More, l)
		if i < len(m.GetReceipts()) {
			a.Receipts = append(a.Receipts, m.GetReceipts()[i])
		}
	}
	return a, nil
}

// FromEffect masks secrets in the operation, so that none is stored or shown whatever the other side has sent.
func FromEffect(m *pb.Effect) (effect.Effect, error) {
	s, err := scope.Parse(m.GetScope())
	if err != nil {
		return effect.Effect{}, fmt.Errorf("effect %s: %w", m.GetId(), err)
	}
	e := effect.Effect{
		ID:           m.GetId(),
		Lease:        m.GetLease(),
		Scope:        s,
		Epoch:        epoch.Epoch(m.GetEpoch()),
		Provider:     m.GetProvider(),
		Operation:    effect.MaskSecrets(m.GetOperation()),
		Safety:       effect.Safety(m.GetRetrySafety()),
		Key:          m.GetIdempotencyKey(),
		State:        effect.State(m.GetState()),
		Reason:       m.GetReason(),
		Status:       int(m.GetStatus()),
		StartedAt:    FromTime(m.GetStartedAt()),
		SettledAt:    FromTime(m.GetSettledAt()),
		UnknownCause: effect.UnknownCause(m.GetUnknownCause()),
		ProbePlan:    effect.ProbePlan{State: effect.ProbeState(m.GetProbe()), DueAt: FromTime(m.GetProbeDueAt())},
	}
	copy(e.Digest[:], m.GetRequestDigest())
	return e, nil
}
