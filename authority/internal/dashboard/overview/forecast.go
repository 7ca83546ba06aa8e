package overview

import (
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Forecast returns the forecast of a scope of the Board. It reads no store. Call it only for the rows that a
// page shows, because it scans all reservations.
func (b *Board) Forecast(s *Scope) forecast.Scope {
	record := lease.Record{Scope: s.Scope, State: lease.Open}
	if s.Closure != nil {
		record = s.Closure.Record
	}
	in := b.records.newForecastInput(record, s.Closure)
	in.Rules.Now = b.Now // at a later time, sessions that were renewed since the read would seem expired
	in.Sessions = b.records.sessions
	in.Effects = b.records.calls
	in.Usual = s.Usual.Median
	for _, h := range s.Held {
		in.Leases = append(in.Leases, *h.Lease)
	}
	for _, w := range s.Queue[:min(len(s.Queue), operator.MaxForecastJobs)] {
		in.Queue = append(in.Queue, *w)
	}
	for _, r := range b.records.reservations {
		if r.Matches(s.Name) {
			in.Reservations = append(in.Reservations, r)
		}
	}
	return forecast.Of(in)
}
