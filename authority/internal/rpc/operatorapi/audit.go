package operatorapi

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// ListAudit implements the service.
func (s *ConcurrencyService) ListAudit(ctx context.Context, r *pb.ListAuditRequest) (*pb.ListAuditResponse, error) {
	q := operator.AuditQuery{
		Scope:   r.GetScope(),
		By:      store.Actors(r.GetBy()),
		Actor:   r.GetActor(),
		Actions: r.GetAction(),
		Node:    r.GetNode(),
		Search:  r.GetQ(),
		Page:    toHistoryPageRequest(r),
	}
	var err error
	if q.Since, err = parseOptionalTime("since", r.GetSince()); err != nil {
		return nil, err
	}
	if q.Until, err = parseOptionalTime("until", r.GetUntil()); err != nil {
		return nil, err
	}
	lines, err := s.Coordinator.Audit(ctx, callerOf(ctx), q)
	if err != nil {
		return nil, err
	}
	out := &pb.ListAuditResponse{NextPageToken: lines.Next, Total: int32(lines.Total), MoreThanTotal: lines.Total >= operator.MaxAuditTotal}
	for _, l := range lines.Rows {
		entry := toAudit(l.Audit)
		entry.Line = l.Seq
		out.Entries = append(out.Entries, entry)
	}
	return out, nil
}

func parseOptionalTime(field string, t *timestamppb.Timestamp) (time.Time, error) {
	if t != nil && !t.IsValid() {
		return time.Time{}, &input.Error{Field: field, Value: t.String(), Problem: "must be a time in the years 1 to 9999"}
	}
	return wire.FromTime(t), nil
}

// AuditService implements pb.AuditServiceServer.
type AuditService struct {
	pb.UnimplementedAuditServiceServer
	Coordinator *operator.Coordinator
}

// VerifyAudit implements the service.
func (s *AuditService) VerifyAudit(ctx context.Context, r *pb.VerifyAuditRequest) (*pb.VerifyAuditResponse, error) {
	v, err := s.Coordinator.VerifyAudit(ctx, callerOf(ctx), r.GetHead(), r.GetPageToken())
	if err != nil {
		return nil, err
	}
	out := &pb.VerifyAuditResponse{
		Intact:         v.Intact(),
		NextPageToken:  v.Next,
		Lines:          v.Lines,
		ProblemCount:   v.Problems,
		LastLine:       max(v.Through, 0),
		Lag:            durationpb.New(v.Chain.Lag),
		LateLines:      v.Late,
		LateUntil:      wire.ToTime(v.LateAt),
		LostBeforeLine: v.LostTail,
	}
	if v.Hash != nil {
		out.Head = chain.HeadOf(store.AuditLink{Number: v.Link, Hash: v.Hash}).String()
	}
	for _, found := range v.Found {
		out.Problems = append(out.Problems, &pb.AuditProblem{Kind: string(found.Kind), Line: found.Line, Detail: found.Detail})
	}
	return out, nil
}
