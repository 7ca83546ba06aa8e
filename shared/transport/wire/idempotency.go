package wire

import (
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

func ToKey(n idempotency.Name) *pb.IdempotencyKey {
	return &pb.IdempotencyKey{Tenant: n.Tenant, Operation: n.Operation, Subject: n.Subject, Key: n.Key}
}

func ToKeyAnswer(a idempotency.Answer) *pb.IdempotencyAnswer {
	return &pb.IdempotencyAnswer{Code: string(a.Code), Reason: string(a.Reason), Detail: a.Detail, Site: a.Site, Record: ToKeyRecord(a.Record)}
}

func FromKeyAnswer(m *pb.IdempotencyAnswer) (idempotency.Answer, error) {
	a := idempotency.Answer{Code: idempotency.Code(m.GetCode()), Reason: lease.Reason(m.GetReason()), Detail: m.GetDetail(), Site: m.GetSite()}
	if m.GetRecord() == nil {
		return a, nil
	}
	rec, err := FromKeyRecord(m.GetRecord())
	a.Record = &rec
	return a, err
}

// FromKeyRecord converts. Which session owns it does not travel.
func FromKeyRecord(m *pb.IdempotencyRecord) (idempotency.Record, error) {
	digest, err := idempotency.ParseDigest(m.GetDigest())
	if err != nil {
		return idempotency.Record{}, fmt.Errorf("attempt %s: %w", m.GetAttempt(), err)
	}
	r := idempotency.Record{
		Name:      FromKey(m.GetName()),
		Digest:    digest,
		State:     idempotency.State(m.GetState()),
		Ref:       m.GetRef(),
		ExitCode:  int(m.GetExitCode()),
		Attempt:   m.GetAttempt(),
		Node:      m.GetNode(),
		BegunAt:   FromTime(m.GetBegunAt()),
		EndedAt:   FromTime(m.GetEndedAt()),
		KeepUntil: FromTime(m.GetKeepUntil()),
	}
	if m.GetLateAt() != nil {
		outcome := idempotency.Outcome{State: idempotency.State(m.GetLateState()), Ref: m.GetLateRef(), ExitCode: int(m.GetLateExitCode())}
		r.Late = &idempotency.Late{Outcome: outcome, At: FromTime(m.GetLateAt())}
	}
	if m.GetResolvedAt() != nil {
		r.Resolution = &idempotency.Resolution{By: m.GetResolvedBy(), Seen: m.GetSeen(), At: FromTime(m.GetResolvedAt()), Rerun: m.GetRerun()}
	}
	return r, nil
}

// FromKey converts; nil is the zero name, which is not valid.
func FromKey(m *pb.IdempotencyKey) idempotency.Name {
	return idempotency.Name{Tenant: m.GetTenant(), Operation: m.GetOperation(), Subject: m.GetSubject(), Key: m.GetKey()}
}

// ToKeyRecord converts; nil stays nil.
func ToKeyRecord(r *idempotency.Record) *pb.IdempotencyRecord {
	if r == nil {
		return nil
	}
	out := &pb.IdempotencyRecord{
		Name:                ToKey(r.Name),
		Digest:              r.Digest.String(),
		State:               string(r.State),
		Ref:                 r.Ref,
		ExitCode:            int32(r.ExitCode),
		Attempt:             r.Attempt,
		Node:                r.Node,
		BegunAt:             ToTime(r.BegunAt),
		EndedAt:             ToTime(r.EndedAt),
		KeepUntil:           ToTime(r.KeepUntil),
		SemanticOperationId: idempotency.SemanticOperationID(r.Name, r.Digest).String(),
	}
	if l := r.Late; l != nil {
		out.LateState = string(l.State)
		out.LateRef = l.Ref
		out.LateAt = ToTime(l.At)
		out.LateExitCode = int32(l.ExitCode)
	}
	if s := r.Resolution; s != nil {
		out.ResolvedBy = s.By
		out.Seen = s.Seen
		out.ResolvedAt = ToTime(s.At)
		out.Rerun = s.Rerun
	}
	return out
}
