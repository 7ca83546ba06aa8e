package operatorapi

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// DoctorService implements pb.DoctorServiceServer.
type DoctorService struct {
	pb.UnimplementedDoctorServiceServer
	Doctor *doctor.Doctor
}

// RunChecks implements pb.DoctorServiceServer.
func (s *DoctorService) RunChecks(ctx context.Context, r *pb.RunChecksRequest) (*pb.RunChecksResponse, error) {
	if err := input.CheckOptionalName("software", r.GetSoftware()); err != nil {
		return nil, err
	}
	report, err := s.Doctor.Fresh(ctx, callerOf(ctx))
	if err != nil {
		return nil, err
	}
	report = report.WithCommand(r.GetSoftware())
	out := &pb.RunChecksResponse{CheckedAt: wire.ToTime(report.At), Severity: report.Severity.String(), Store: toStoreState(report.Store)}
	for _, c := range report.Checks {
		out.Checks = append(out.Checks, toCheckResult(c))
	}
	for _, v := range report.Replicas {
		out.Replicas = append(out.Replicas, &pb.LiveReplica{
			Id:        v.ID,
			Name:      v.Name,
			Software:  v.Software,
			StartedAt: wire.ToTime(v.StartedAt),
			SeenAt:    wire.ToTime(v.SeenAt),
			Nodes:     int32(v.Nodes),
			Answering: v.This,
		})
	}
	return out, nil
}

func toCheckResult(c doctor.Result) *pb.CheckResult {
	out := &pb.CheckResult{Id: c.ID, Title: c.Title, Severity: c.Severity.String(), Summary: c.Summary, MoreFindings: int32(c.More), Ignored: c.Ignored}
	for _, f := range c.Findings {
		out.Findings = append(out.Findings, &pb.CheckFinding{
			Severity: f.Severity.String(),
			Scope:    f.Scope,
			Node:     f.Node,
			Evidence: f.Evidence,
			Advice:   f.Advice,
			Command:  f.Command,
		})
	}
	return out
}

func toStoreState(s doctor.StoreState) *pb.StoreState {
	out := &pb.StoreState{Kind: s.Kind, Version: s.Version, Generation: uint32(s.Generation), CutAt: wire.ToTime(s.DataLossAt), TimePauseCause: s.PauseCause}
	if s.Answers {
		out.AnsweredIn = durationpb.New(s.AnsweredIn)
	}
	if s.Pause > 0 {
		out.TimePauseRemaining = durationpb.New(s.Pause)
	}
	return out
}
