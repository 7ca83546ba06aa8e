package machine

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// watch shows the judge what the gate of a process would admit.
type watch struct {
	*process
	gateEntries []*gateEntry
	provedAt    boottime.Instant // sending of the last request whose response had a duration
	jumpedAt    boottime.Instant
	contact     contact

	// These are numbers of messages, because boottime is the same before and after a pause of the machine.
	lastMessage   uint64
	provedMessage uint64 // the last one whose response had a duration
	pausedAfter   uint64 // the last one before a pause that the witness must notice
}

// gateEntry is a hold with a lease, in the gate.
type gateEntry struct {
	key          ownership.Key
	grant        *judge.Grant
	closedReason string // why it must never admit again
}

// Watch judges I5 and I11: it shows everything that acts on the machine, or could. A sleeping one does nothing.
func (m *Machine) Watch() {
	m.checkRemoteCommands()
	if m.kernel.Still() > 0 {
		return
	}
	for _, j := range m.jobs {
		for _, g := range j.command.under {
			if g.IsInvalid() && j.isCommandJudged() {
				m.judge.Acts(g, j.plan.Job, "runs its command")
			}
		}
	}
	m.eachJudgedSurvivor(func(s *survivor, judged *judge.Survivor) { judged.CheckAlone(s.of) })
	if !m.process.Dead() {
		m.process.watch.checkSilent()
	}
}

func (w *watch) checkSilent() {
	for _, c := range w.calls {
		switch {
		case !c.grant.IsInvalid():
		case c.isSending():
			w.judge.Acts(c.grant, c.job.plan.Job, "sends a call")
		case c.isConnected() && !c.grant.MayLeaveConnection():
			w.judge.Acts(c.grant, c.job.plan.Job, "keeps a provider working")
		}
	}
	for _, r := range w.resets {
		if w.agenda.Now() > r.excusedUntil && !w.isHookOverdueByPause(r) {
			w.judge.Acts(r.grant, w.name, "runs a reset hook")
		}
	}
	for _, d := range w.gateEntries {
		if d.grant.IsInvalid() && w.admits(d.key) {
			w.judge.Acts(d.grant, w.name, "admits calls")
		}
	}
}

// isHookOverdueByPause is true only for a hook that had started before the pause.
func (w *watch) isHookOverdueByPause(r *reset) bool {
	return r.pausesBefore < len(w.pauses) && w.isOverdueByPause(w.gate.Term(r.key).Deadline, w.budget)
}

func (w *watch) admits(key ownership.Key) bool {
	permit, refused := w.gate.Admit(key)
	if refused == nil {
		permit.Done()
	}
	return refused == nil
}

func (w *watch) findGateEntry(key ownership.Key) *gateEntry {
	if i := slices.IndexFunc(w.gateEntries, func(d *gateEntry) bool { return d.key == key }); i >= 0 {
		return w.gateEntries[i]
	}
	return nil
}

// onPublished follows the changes of the gate.
func (w *watch) onPublished(work *node.Work) {
	for i := range work.Publish {
		if t := &work.Publish[i].Term; t.Lease != "" {
			w.trackTerm(t)
		}
	}
	for _, key := range work.Forget {
		w.gateEntries = without(w.gateEntries, w.findGateEntry(key))
	}
	w.checkDeadline(work.Trust)
	for i := range work.Tell {
		w.checkNoPartialGrant(&work.Tell[i])
	}
}

func (w *watch) trackTerm(t *ownership.Term) {
	d := w.findGateEntry(t.Key)
	if d == nil {
		d = &gateEntry{key: t.Key}
		w.gateEntries = append(w.gateEntries, d)
	}
	if w.judge.Grant(t.Lease, t.Epoch) == nil {
		w.judge.NoteUse(w.name, t)
	}
	d.grant = w.judge.Grant(t.Lease, t.Epoch)
	switch {
	case t.State == ownership.Lost:
		d.closedReason = "lost"
	case t.SupersededBy != "" && t.State == ownership.Owned && !w.judge.AllowsCleanup(t.Scope):
		d.closedReason = "superseded"
	}
	w.checkGateClosed(d)
}

// markHoldsEnded notes that a caller has ended its holds.
func (w *watch) markHoldsEnded(keys []ownership.Key, why string) {
	for _, key := range keys {
		if d := w.findGateEntry(key); d != nil {
			d.closedReason = why
			w.checkGateClosed(d)
		}
	}
}

// checkGateClosed judges I3: the end of a hold is final.
func (w *watch) checkGateClosed(d *gateEntry) {
	if d.closedReason != "" && w.admits(d.key) {
		w.judge.Break("I3", "%s admits calls under %s, although the hold was %s", w.name, d.grant, d.closedReason)
	}
}

// checkNoPartialGrant judges I8: no gate of a request is open while another part of it waits.
func (w *watch) checkNoPartialGrant(n *node.Notice) {
	if len(n.More) == 0 {
		return
	}
	all := listTerms(n)
	waits := func(t ownership.Term) bool { return t.State == ownership.Acquiring || t.State == ownership.Waiting }
	if slices.ContainsFunc(all, waits) && slices.ContainsFunc(all, func(t ownership.Term) bool { return w.admits(t.Key) }) {
		w.judge.Break("I8", "%s admits calls of %s, which still waits for a scope", w.name, n.Holder.ID)
	}
}

// checkNoJobWaits judges I9 on a node that has just been told that it is revoked: nothing can be granted to it.
func (w *watch) checkNoJobWaits() {
	for _, s := range w.streams {
		n, isKnown := w.node.Notice(s.key)
		if isKnown && n.State == ownership.Waiting {
			w.judge.Break("I9", "%s still waits on %s, which knows that it is revoked", n.Holder.ID, w.name)
		}
	}
}

func (w *watch) onMessage(m node.Message) {
	w.lastMessage = max(w.lastMessage, m.Number)
	if m.Command != nil {
		w.checkSilenceClaim(m.Command)
	}
	if m.Command == nil || m.Command.Acquire == nil {
		return
	}
	var leases []string
	for _, a := range m.Command.Acquire.LeaseRequests {
		leases = append(leases, a.Lease)
	}
	w.judge.Asked(leases, m.Command.Acquire.Heir)
	if job := m.Command.Acquire.CheckFor; job != nil {
		w.noteCheck(leases, job)
	}
	hasFence := w.settings.Confines || w.settings.Fences
	if hasFence || w.settings.OneJob || m.Command.Acquire.Options.EndsWithJob {
		w.judge.NeedsNoReport(leases)
	}
	if m.Command.Acquire.Options.Shared {
		w.judge.AsksForSharing(leases)
	}
	if m.Command.Acquire.IfKept {
		w.judge.DemandsKeep(leases)
	}
	if m.Command.Acquire.Priority > 0 || m.Command.Acquire.Waited > 0 {
		w.judge.ClaimsPosition(leases)
	}
	if m.Command.Acquire.Override != "" {
		w.judge.OverridesFreezes(leases)
	}
}

// noteRefusal tells a job why its request has to wait or is refused. sentAt is when it was first sent.
func (w *watch) noteRefusal(request *node.AcquireCommand, a *lease.Answer, sentAt time.Duration) {
	for _, j := range w.jobs {
		if j.plan.Job == request.Holder.ID {
			j.Refusal = a.Reason
			j.refusedFor = a.Holder
		}
	}
	switch a.Reason {
	case lease.Outdated:
		w.notes.Count(story.OrdinalRejected)
	case lease.QuotaExceeded:
		w.notes.Count(story.QuotaRejected)
	case lease.ScopeFrozen:
		w.notes.Count(story.FreezeRejected)
	case lease.ScopeDrained:
		w.notes.Count(story.DrainRejected)
	}
	if len(request.LeaseRequests) == 1 {
		w.judge.CheckRefusal(request.LeaseRequests[0].Scope, a, sentAt)
	}
}

func (w *watch) onResponse(r *node.Reply) {
	if remaining := max(r.Answer.Remaining, r.Set.Remaining); remaining > 0 {
		w.extendAllowedDeadline(r.To.SentAt, remaining)
		w.provedAt = max(w.provedAt, r.To.SentAt)
		w.provedMessage = max(w.provedMessage, r.To.Number)
	}
}

func (w *watch) extendAllowedDeadline(sentAt boottime.Instant, remaining time.Duration) {
	w.allowedUntil = max(w.allowedUntil, sentAt.Add(remaining-w.budget.Margin))
}

// checkDeadline judges I4: no lease is relied on for longer than a response allows (DESIGN 4.4).
func (w *watch) checkDeadline(t *node.Trust) {
	if t != nil && len(w.gateEntries) > 0 && t.Deadline > max(w.allowedUntil, w.clocks.Boot()) {
		w.judge.Break("I4", "%s relies on %s for longer than the authority has allowed", w.name, w.gateEntries[0].grant)
	}
}

func (w *watch) clockJumped() { w.jumpedAt = w.clocks.Boot() }

// checkConfirmed judges I4: a call starts only while the session is confirmed (DESIGN 4.7).
func (w *watch) checkConfirmed(c *call) {
	if w.provedAt < w.jumpedAt || w.clocks.hasPassed(w.provedAt.Add(w.budget.UncertainAfter)) {
		w.judge.Break("I4", "%s sends a call under %s, which is not confirmed", c.job, c.grant)
	}
	if w.provedMessage <= w.pausedAfter {
		w.judge.Break("I4", "%s sends a call under %s, which is not confirmed since the pause", c.job, c.grant)
	}
}

// contact is an undisturbed exchange with the authority that began with a heartbeat.
type contact struct {
	since time.Duration
	ended []*judge.Grant // with a success, and without a hold at that time
}

// trackContact tells the judge which successes the node has had the chance to report: their holds had
// ended at one renewal, and by the next one every message has got a response.
func (w *watch) trackContact(q *pendingMessage, r *node.Reply) {
	isRejected := r.Answer.Code == lease.Rejected || r.Set.Refused != lease.NoReason
	switch {
	case r.Err != nil || isRejected || r.Answer.Code == lease.Provisional:
		w.contact = contact{}
	case q.Beat == nil:
	case len(w.uplink.pending) > 0 || w.cache.hasPendingChanges() || w.agenda.Now()-q.firstSentAt > time.Second: // the core may have given it up
		w.contact = contact{}
	default:
		for _, g := range w.contact.ended {
			g.NoteContact(w.contact.since)
		}
		w.noteSurvivorContact(w.contact.since)
		w.contact = contact{
			since: q.firstSentAt,
			ended: slices.DeleteFunc(slices.Clone(w.succeeded), func(g *judge.Grant) bool {
				return slices.ContainsFunc(w.disk.cache.Holds, func(h node.HoldRecord) bool { return h.Lease == g.LeaseID() })
			}),
		}
	}
}
