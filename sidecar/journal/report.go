package journal

import (
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
)

// markForReport queues e for the next report, unless it began and settled between two reports.
func (x *index) markForReport(e effect.Effect) {
	if _, told := x.reported[e.ID]; isSettled(e.State) && !told {
		delete(x.unacked, e.ID)
		return
	}
	x.unacked[e.ID] = struct{}{}
}

// Changes returns up to limit effects, oldest first, whose state differs from
// the last one that was Acknowledged: open and unknown ones, and settled ones
// that an earlier call returned before they were settled. What is not
// acknowledged is returned again.
func (j *Journal) Changes(limit int) []effect.Effect {
	j.mu.Lock()
	defer j.mu.Unlock()
	ids := sortedKeys(j.index.unacked)
	ids = ids[:min(len(ids), limit)]
	out := make([]effect.Effect, 0, len(ids))
	for _, id := range ids {
		j.markReportedLocked(id)
		e, _ := j.index.get(id)
		out = append(out, e)
	}
	return out
}

// markReportedLocked notes that an effect was reported to the authority. The mark is on disk
// before, or with, the outcome, so the next process knows what to report.
func (j *Journal) markReportedLocked(id string) {
	if _, told := j.index.reported[id]; !told {
		j.index.reported[id] = struct{}{}
		j.writeMarkLocked(id, markReported)
	}
}

func (j *Journal) writeMarkLocked(id string, m reportMark) {
	if j.err == nil && !j.closing {
		j.appendPendingLocked(&write{effect: effect.Effect{ID: id}, mark: m})
	}
}

// Acknowledge says that the authority has what Changes returned. What changed
// since stays due.
func (j *Journal) Acknowledge(sent []effect.Effect) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range sent {
		now, known := j.index.get(e.ID)
		if known && now.State != e.State {
			continue
		}
		delete(j.index.unacked, e.ID)
		if isSettled(e.State) {
			delete(j.index.reported, e.ID)
			j.writeMarkLocked(e.ID, markAcked)
			j.index.evictIfDone(e.ID)
		}
	}
}

// Reconcile settles an unknown effect with an outcome that an operator or a reconciler has found.
// Other effects are not changed, and neither is one with a key whose outcome is resolved as unknown.
func (j *Journal) Reconcile(id string, outcome effect.State, seen string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, ok := j.index.get(id); ok {
		j.reconcileLocked(e, outcome, seen)
	}
}

// Prove is Reconcile with an observation of the latest attempt of e, and settles its copies too. If there was
// another attempt since, it changes nothing.
func (j *Journal) Prove(e effect.Effect, outcome effect.State, seen string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if now, ok := j.index.get(e.ID); ok && now.Repeats == e.Repeats {
		j.reconcileLocked(now, outcome, seen)
		j.reconcileCopiesLocked(e.ID, outcome, seen)
	}
}

// SetProbePlan gives a plan to the latest attempt of e, and to its copies. It changes nothing if that attempt is
// settled, or there was another one since. Call it before Settle, so that the first report has the plan.
func (j *Journal) SetProbePlan(e effect.Effect, plan effect.ProbePlan) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, ok := j.findUnsettledAttemptLocked(e); !ok {
		return
	}
	for _, id := range append(sortedKeys(j.index.copies[e.ID]), e.ID) {
		planned, _ := j.index.get(id)
		planned.ProbePlan = plan
		_ = j.enqueueLocked(&write{effect: planned}) // without the plan, only a message is less exact
	}
}

// SaveProbe sets SavedProbe of the latest attempt of e, under the conditions of SetProbePlan.
func (j *Journal) SaveProbe(e effect.Effect, saved string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now, ok := j.findUnsettledAttemptLocked(e)
	if ok && now.SavedProbe != saved {
		now.SavedProbe = saved
		_ = j.enqueueLocked(&write{effect: now}) // if this write is lost, so are all later ones
	}
}

func (j *Journal) findUnsettledAttemptLocked(e effect.Effect) (effect.Effect, bool) {
	now, ok := j.index.get(e.ID)
	return now, ok && now.Repeats == e.Repeats && !isSettled(now.State)
}

func (j *Journal) reconcileCopiesLocked(id string, outcome effect.State, seen string) {
	for _, copyID := range sortedKeys(j.index.copies[id]) {
		e, _ := j.index.get(copyID)
		j.reconcileLocked(e, outcome, seen)
	}
}

func (j *Journal) reconcileLocked(e effect.Effect, outcome effect.State, seen string) {
	keepsKeyRefused := outcome == effect.Unknown && e.Key != "" // a reconciled effect frees its key, or is replayed (I7)
	if e.State != effect.Unknown || keepsKeyRefused {
		return
	}
	e.State = effect.Reconciled
	e.Observed = outcome
	e.Reason = string(outcome) + ": " + seen
	e.SettledAt = j.cfg.Clock.Now()
	e.SavedProbe = ""
	_ = j.enqueueLocked(&write{effect: e}) // if this write is lost, the effect stays Unknown and can be resolved again
}

// Told records that an effect was reported to the authority outside Changes, so its outcome must be
// reported too.
func (j *Journal) Told(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.markReportedLocked(id)
}

// Retell queues the settled effects of these leases for a report, if a previous process had
// reported them as open. The marks of other leases' effects are cleared.
func (j *Journal) Retell(leases []string) {
	of := make(map[string]bool, len(leases))
	for _, l := range leases {
		of[l] = true
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.staleReported {
		if !of[e.Lease] {
			j.writeMarkLocked(e.ID, markAcked)
			continue
		}
		j.index.reported[e.ID] = struct{}{}
		j.index.put(e)
	}
	j.staleReported = nil
}

// Left returns up to limit effects of a lease: those that are open or unknown,
// then those of which the authority may not know that they are settled.
func (j *Journal) Left(lease string, limit int) []effect.Effect {
	j.mu.Lock()
	defer j.mu.Unlock()
	var ids []string
	if u := j.index.unsettled[lease]; u != nil {
		ids = sortedKeys(u.ids)
	}
	for _, id := range sortedKeys(j.index.unacked) {
		if e, _ := j.index.get(id); e.Lease == lease && isSettled(e.State) {
			ids = append(ids, id)
		}
	}
	ids = ids[:min(len(ids), limit)]
	out := make([]effect.Effect, 0, len(ids))
	for _, id := range ids {
		e, _ := j.index.get(id)
		out = append(out, e)
	}
	return out
}

func sortedKeys[V any](byID map[string]V) []string {
	return slices.Sorted(maps.Keys(byID))
}
