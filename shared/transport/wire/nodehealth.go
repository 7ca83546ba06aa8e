package wire

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// ToHealthReport converts; nil stays nil.
func ToHealthReport(r *nodehealth.Report) *pb.HealthReport {
	if r == nil {
		return nil
	}
	out := &pb.HealthReport{
		Place:          r.Place,
		Host:           sanitizeText(r.Host),
		Observed:       durationpb.New(r.Observed),
		UncertainAfter: durationpb.New(r.UncertainAfter),
		RenewalUsual:   durationpb.New(r.Renewal.Usual),
		RenewalSlowest: durationpb.New(r.Renewal.Slowest),
		ClockAhead:     optionalDurationToProto(r.ClockAhead),
		DiskFull:       r.DiskFull,
		MissingPorts:   r.MissingPorts,
		DiskFailing:    r.DiskFailing,
		RestartCause:   string(r.RestartCause),
		Process:        r.Process,
	}
	if r.JobError != "" {
		out.JobError = sanitizeText(r.JobError)
		out.JobErrorAgo = durationpb.New(r.JobErrorAgo)
	}
	for _, p := range r.Uncertain {
		out.Uncertain = append(out.Uncertain, &pb.ReportedUncertainty{
			Ago:    durationpb.New(p.Ago),
			Lasted: durationpb.New(p.Lasted),
			Cause:  string(p.Cause),
			Lost:   p.Lost,
		})
	}
	return out
}

// FromHealthReport converts. Of too many periods it takes the latest.
func FromHealthReport(m *pb.HealthReport) nodehealth.Report {
	out := nodehealth.Report{
		Place:          m.GetPlace(),
		Host:           m.GetHost(),
		Observed:       m.GetObserved().AsDuration(),
		UncertainAfter: m.GetUncertainAfter().AsDuration(),
		Renewal:        nodehealth.Renewal{Usual: m.GetRenewalUsual().AsDuration(), Slowest: m.GetRenewalSlowest().AsDuration()},
	}
	out.DiskFull = m.GetDiskFull()
	out.DiskFailing = m.GetDiskFailing()
	out.RestartCause = nodehealth.RestartCause(m.GetRestartCause())
	out.Process = m.GetProcess()
	out.JobError = m.GetJobError()
	out.JobErrorAgo = m.GetJobErrorAgo().AsDuration()
	out.MissingPorts = m.GetMissingPorts()
	if m.GetClockAhead() != nil {
		out.ClockAhead = new(m.GetClockAhead().AsDuration())
	}
	periods := m.GetUncertain()
	for _, p := range periods[max(len(periods)-nodehealth.MaxPeriods, 0):] {
		out.Uncertain = append(out.Uncertain, nodehealth.Past{
			Ago:    p.GetAgo().AsDuration(),
			Lasted: p.GetLasted().AsDuration(),
			Cause:  nodehealth.Cause(p.GetCause()),
			Lost:   p.GetLost(),
		})
	}
	return out
}

func ToNodeHealth(s nodehealth.Status) *pb.NodeHealth {
	out := &pb.NodeHealth{Condition: string(s.Condition), Place: s.Place, Host: s.Host, Address: s.Address, ClockAhead: optionalDurationToProto(s.ClockAhead)}
	if s.Condition != nodehealth.Stopped {
		out.RenewedAgo = durationpb.New(s.RenewedAgo)
	}
	if !s.ReportedAt.IsZero() {
		out.RenewalUsual, out.RenewalSlowest = durationpb.New(s.Renewal.Usual), durationpb.New(s.Renewal.Slowest)
	}
	out.JobError = s.Fault.JobError
	for _, o := range s.Outages {
		out.Outages = append(out.Outages, &pb.SharedOutage{StartedAt: ToTime(o.Start), Lasted: durationpb.New(o.End.Sub(o.Start))})
	}
	for _, r := range s.Restarts {
		out.Restarts = append(out.Restarts, &pb.UncleanRestart{StartedAt: ToTime(r.At), Cause: string(r.Cause)})
	}
	for _, p := range s.Uncertain {
		out.Uncertain = append(out.Uncertain, &pb.UncertainPeriod{
			StartedAt: ToTime(p.Start),
			Lasted:    durationpb.New(p.Lasted),
			Cause:     string(p.Cause),
			Lost:      p.Lost,
		})
	}
	return out
}

func optionalDurationToProto(d *time.Duration) *durationpb.Duration {
	if d == nil {
		return nil
	}
	return durationpb.New(*d)
}
