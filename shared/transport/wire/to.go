package wire

import (
	"maps"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

func ToVersion(v lease.SetVersion) *pb.SetVersion {
	return &pb.SetVersion{Generation: uint32(v.Generation), Version: v.Version}
}

func ToHolder(h lease.Holder) *pb.Holder { return &pb.Holder{Kind: string(h.Kind), Id: h.ID} }

// ToSuperseding returns the holder that SupersededBy names; nil without one.
func ToSuperseding(by string) *pb.Holder {
	if by == "" {
		return nil
	}
	return ToHolder(lease.HolderOf(by))
}

// ToTime leaves out the zero time.
func ToTime(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

// ToDuration leaves out the zero duration.
func ToDuration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// ToLease carries the lease's own limit as a duration from now, the store's
// clock; the zero now leaves it out.
func ToLease(l lease.Lease, now time.Time) *pb.Lease {
	out := &pb.Lease{
		Id:                 l.ID,
		Scope:              l.Scope.String(),
		Holder:             ToHolder(l.Holder),
		Session:            l.Session,
		Node:               l.Node,
		Epoch:              uint64(l.Epoch),
		Purpose:            string(l.Purpose),
		State:              string(l.State),
		AcquiredAt:         ToTime(l.AcquiredAt),
		ClaimBy:            ToTime(l.ClaimBy),
		MaxUntil:           ToTime(l.MaxUntil),
		EndedAt:            ToTime(l.EndedAt),
		EndReason:          string(l.EndReason),
		EndedBy:            toEndedBy(&l),
		EndDetail:          l.EndDetail,
		UnknownEffects:     int32(l.Unknown),
		Exclusive:          l.Exclusive,
		Unsettled:          l.Unsettled,
		Accounted:          l.Accounted,
		Confirm:            l.Confirm,
		Lineage:            l.Lineage,
		SupersededBy:       l.SupersededBy,
		SupersededByHolder: ToSuperseding(l.SupersededBy),
		Origin:             ToOrigin(l.Origin),
		Supersedable:       new(l.Supersedable),
		Marks:              convertMarks[string](l.CurrentMarks()),
		PlannedEnd:         ToTime(l.PlannedEnd()),
		Shared:             l.IsShared(),
	}
	if l.Ordinal != 0 {
		out.Ordinal = new(l.Ordinal)
	}
	if l.Operation() != "" {
		out.Operation = new(string(l.Operation()))
	}
	if l.OnUncleanEnd != "" {
		out.OnUncleanEnd = new(string(l.OnUncleanEnd))
	}
	if l.Labels != "" {
		out.Labels = maps.Collect(l.Labels.All())
	}
	for _, slot := range l.Slots {
		out.Slots = append(out.Slots, int32(slot))
	}
	if !l.MaxUntil.IsZero() && !now.IsZero() {
		out.MaxRemaining = durationpb.New(max(l.MaxUntil.Sub(now), 0))
	}
	if !l.SupersedeUntil.IsZero() && !now.IsZero() {
		out.SupersedeRemaining = durationpb.New(max(l.SupersedeUntil.Sub(now), 0))
	}
	return out
}

// convertMarks copies marks between a lease and its message. Without any it returns nil.
func convertMarks[To, From ~string](marks map[From]string) map[To]string {
	if len(marks) == 0 {
		return nil
	}
	out := make(map[To]string, len(marks))
	for name, value := range marks {
		out[To(name)] = value
	}
	return out
}

// ToSummary converts; nil stays nil.
func ToSummary(s *lease.Summary) *pb.Summary {
	if s == nil {
		return nil
	}
	m := &pb.Summary{
		Scope:     s.Scope.String(),
		Lease:     s.Lease,
		Holder:    ToHolder(s.Holder),
		Node:      s.Node,
		Epoch:     uint64(s.Epoch),
		State:     string(s.State),
		Since:     ToTime(s.Since),
		Alive:     s.Alive,
		ExpiresIn: durationpb.New(s.ExpiresIn),
		Origin:    ToOrigin(s.Origin),
		Until:     ToTime(s.Until),
		Shared:    s.Shared,
	}
	if s.KeptBy != (lease.Holder{}) {
		m.KeptBy = ToHolder(s.KeptBy)
	}
	return m
}

// ToAnswer carries durations of a fresh response only. now is the store's clock.
func ToAnswer(a lease.Answer, replayed bool, now time.Time) *pb.Answer {
	out := &pb.Answer{
		Code:        string(a.Code),
		Reason:      string(a.Reason),
		Detail:      a.Detail,
		Site:        a.Site,
		Version:     ToVersion(a.Version),
		Holder:      ToSummary(a.Holder),
		Epoch:       uint64(a.Epoch),
		Receipt:     a.Receipt,
		Replayed:    replayed,
		Reservation: ToReservation(a.Reservation),
		Taken:       ToTakers(a.Taken),
	}
	if replayed {
		now = time.Time{}
	}
	if a.Lease != nil {
		out.Lease = ToLease(*a.Lease, now)
	}
	for _, l := range a.More {
		out.More = append(out.More, ToLease(l, now))
	}
	for _, r := range a.Receipts {
		out.Receipts = append(out.Receipts, r)
	}
	if a.Remaining > 0 && !replayed {
		out.Remaining = durationpb.New(a.Remaining)
	}
	if a.RetryAfter > 0 {
		out.RetryAfter = durationpb.New(a.RetryAfter)
	}
	if a.Delegate > 0 {
		out.Delegate = durationpb.New(a.Delegate)
	}
	return out
}

// ToEffect converts; node is where the effect was journalled. What callers and
// providers wrote into it is sanitized: a message with other bytes could not be
// sent at all. Secrets in the operation are masked.
func ToEffect(e effect.Effect, node string) *pb.Effect {
	out := &pb.Effect{
		Id:             e.ID,
		Lease:          e.Lease,
		Scope:          e.Scope.String(),
		Epoch:          uint64(e.Epoch),
		Node:           node,
		Provider:       sanitizeText(e.Provider),
		Operation:      sanitizeText(e.MaskedOperation()),
		RetrySafety:    string(e.Safety),
		IdempotencyKey: sanitizeText(e.Key),
		State:          string(e.State),
		Reason:         sanitizeText(e.Reason),
		Status:         int32(e.Status),
		StartedAt:      ToTime(e.StartedAt),
		SettledAt:      ToTime(e.SettledAt),
		RequestDigest:  e.Digest[:],
	}
	hasCause := e.State == effect.Unknown || e.IsOpenConnection() // its node may be lost before it reports the end
	if hasCause && e.UnknownCause != "" {
		out.UnknownCause = new(sanitizeText(string(e.UnknownCause)))
	}
	if e.State == effect.Unknown && e.ProbePlan.State != "" {
		out.Probe = new(sanitizeText(string(e.ProbePlan.State)))
		out.ProbeDueAt = ToTime(e.ProbePlan.DueAt)
	}
	return out
}

// ToUnmaskedEffect is ToEffect with the operation as the journal has it. It must not leave the machine.
func ToUnmaskedEffect(e effect.Effect, node string) *pb.Effect {
	out := ToEffect(e, node)
	out.Operation = sanitizeText(e.Operation)
	return out
}

// maxTextLength bounds a text that is not ours, in bytes.
const maxTextLength = 480

// sanitizeText is text that every message, store and terminal can be given: UTF-8 that can be
// seen, not too long.
func sanitizeText(text string) string {
	text = safetext.ReplaceHidden(text, utf8.RuneError) // which makes the same of what is no UTF-8
	if len(text) <= maxTextLength {
		return text
	}
	end := maxTextLength
	for !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "..."
}

// toEndedBy is empty for a lease without an end, whose EndedBy may stand for a mark.
func toEndedBy(l *lease.Lease) string {
	if l.EndReason == "" {
		return ""
	}
	return l.EndedBy
}
