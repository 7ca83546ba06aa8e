package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// ProcessTree says how to find the processes of one command, effect or reset hook.
type ProcessTree struct {
	// Supervisor has them as its descendants, except for Spared. It is zero for a reset hook.
	Supervisor Binding `json:"supervisor,omitzero"`
	// Variable is an entry "NAME=value" of their environment, which finds them when there is no
	// supervisor. It names the tree, and may be secret.
	Variable string `json:"variable"`
}

// ResetHookVariable returns the entry that the environment of the reset hook under a lease must have.
func ResetHookVariable(lease string) string { return "FORGEYARD_RESET_LEASE=" + lease }

// commandVariable returns the entry that `forgeyard run` gives to its command.
func commandVariable(r *request) string {
	return "FORGEYARD_HOLD_KEY=" + r.holds[0].term.Key.Secret()
}

// Survivor is a process of an ended hold that is not known to be gone. The zero value stands for
// processes that could not be listed.
type Survivor struct {
	Process
	Name string `json:"name,omitempty"`
	// Port is set for a process that was found only because it has this port of the device open. It may
	// belong to somebody else, so it is neither stored nor passed on as Known.
	Port string `json:"-"`
	// IsOfStep says that a StepSearch has found it. Only that search follows it. Data 0.8: it is always false.
	IsOfStep bool `json:"of_step,omitempty"`
	// IsOfHelper says that the helper of its job has found it, so the pid may be of another namespace. Data 0.9: it is
	// always false.
	IsOfHelper bool `json:"of_helper,omitempty"`
}

// Search asks for the processes of some trees, for the processes in Known, and for their descendants.
type Search struct {
	Hold  ownership.Key
	Trees []ProcessTree
	Known []Survivor  // of the last search
	Ports *PortSearch // nil: the hold has no port to look after
	Step  *StepSearch // nil: no step of its job is to be stopped
}

// Events about the processes of a hold. They need Config.SearchesProcesses.
type (
	// Track adds a tree to a hold that its caller still has. Its processes may start when the Write
	// of the step is done. With Ended it removes the tree that has the same Variable.
	Track struct {
		Hold  ownership.Key
		Tree  ProcessTree
		Ended bool
	}
	// Searched answers a Search.
	Searched struct {
		Hold      ownership.Key
		Survivors []Survivor
	}
)

func (e Track) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.survivors.handleTrack(h, e) })
}

func (e Searched) apply(n *Node) {
	n.withHold(e.Hold, func(h *hold) { n.survivors.onSearched(h, e.Survivors) })
}

// StoredProcesses is what the next process needs to find the processes of a hold. It is never changed
// in place.
type StoredProcesses struct {
	BootID    string        `json:"boot_id"` // in which the pids count
	Trees     []ProcessTree `json:"trees,omitempty"`
	Survivors []Survivor    `json:"survivors,omitempty"`
	Stop      StopPhase     `json:"step_stop,omitempty"` // Data 0.8: it is always empty
}

func (s *StoredProcesses) isEmpty() bool { return len(s.Trees)+len(s.Survivors) == 0 && s.Stop == "" }

// describeSurvivors names processes for users, within the length that the authority accepts.
func describeSurvivors(all []Survivor) string {
	const roomForRest = 30
	var text strings.Builder
	for i, s := range all {
		name := fmt.Sprintf("%s (%d)", s.Name, s.PID)
		if s.PID == 0 {
			name = "processes that the sidecar cannot see"
		}
		if s.Port != "" {
			name += " on " + s.Port
		}
		if text.Len()+len(name) > lease.MaxReason/2-roomForRest {
			return fmt.Sprintf("%s and %d more", text.String(), len(all)-i)
		}
		if i > 0 {
			text.WriteString(", ")
		}
		text.WriteString(name)
	}
	return text.String()
}

// slowSearchInterval is the time between two searches for processes that were reported already.
const slowSearchInterval = time.Second

// survivors delays the receipt of an ended hold until a search has found none of its processes. Neither
// a timeout nor a report of the caller replaces that search. Processes that remain are reported to the
// authority, which then grants their scope to nobody (DESIGN 3, Session 7).
//
// The report does not cancel a request to reconcile that already waits in the queue. That request can get its
// lease, but cannot reopen the scope.
type survivors struct {
	*Node
	byHold    map[*hold]*holdProcesses // the holds whose processes were not seen to be gone
	reporting map[string]bool          // by lease: a report is in flight
}

// holdProcesses is what is known of the processes of one hold.
type holdProcesses struct {
	trees []ProcessTree
	found []Survivor // by the last search
	// isHidden says that no search can see the caller, as in another PID namespace. Only its release or the
	// end of its connection shows that the command has ended.
	isHidden bool
	// killPortUsersAt is when the holder's processes that have a port open are killed. Zero: no port is searched.
	killPortUsersAt boottime.Instant
	stop            stepStop

	workEnded  bool // nothing starts new processes any more, so an empty search is final
	searching  bool
	isFinal    bool // the search in flight began with workEnded
	beginsStop bool // the search in flight sends TERM to the step

	reportAt boottime.Instant // zero: the hold is not watched yet
	reported bool             // the log has named the processes
}

// addTree tracks a tree for h. It replaces one with the same variable.
func (n *survivors) addTree(h *hold, tree ProcessTree) {
	if !n.cfg.SearchesProcesses {
		return
	}
	if n.byHold[h] == nil {
		n.byHold[h] = &holdProcesses{}
	}
	p := n.byHold[h]
	p.trees = append(withoutTree(p.trees, tree.Variable), tree)
}

// removeTree stops tracking a tree. A hold that is being watched stays in byHold, because only a search ends that.
func (n *survivors) removeTree(h *hold, variable string) {
	p := n.byHold[h]
	if p == nil {
		return
	}
	p.trees = withoutTree(p.trees, variable)
	if len(p.trees) == 0 && !p.isSearchedFor() {
		delete(n.byHold, h)
	}
}

func (p *holdProcesses) isSearchedFor() bool { return p.reportAt != 0 || p.stop.phase != "" }

func withoutTree(trees []ProcessTree, variable string) []ProcessTree {
	return slices.DeleteFunc(slices.Clone(trees), func(t ProcessTree) bool { return t.Variable == variable })
}

// trackCommand follows the binding of a hold that its caller still has. The command of a former caller
// stays tracked while the hold has work.
func (n *survivors) trackCommand(h *hold) {
	if !h.stage.isHeld() {
		return
	}
	b := h.request.Binding
	switch {
	case b.Supervised && b.PID != 0:
		supervisor := Binding{Process: b.Process, Supervised: true, Spared: b.Spared, Work: b.Work}
		n.addTree(h, ProcessTree{Supervisor: supervisor, Variable: commandVariable(h.request)})
	case b.Supervised && b.Pausable && n.cfg.SearchesProcesses: // `forgeyard run`, which ends with its command
		n.addTree(h, ProcessTree{Variable: commandVariable(h.request)})
		n.byHold[h].isHidden = b.IsHiddenRun()
	case b.Work == "" || n.isSupervisedBy(h, b.Process):
		n.removeTree(h, commandVariable(h.request))
	}
}

func (n *survivors) onConnectionClosed(h *hold) {
	if p := n.byHold[h]; p != nil {
		p.isHidden = false
	}
}

func (n *survivors) isSupervisedBy(h *hold, caller Process) bool {
	tree, ok := n.findTree(h, commandVariable(h.request))
	return ok && tree.Supervisor.Process == caller
}

func (n *survivors) findTree(h *hold, variable string) (ProcessTree, bool) {
	for _, tree := range n.listTrees(h) {
		if tree.Variable == variable {
			return tree, true
		}
	}
	return ProcessTree{}, false
}

func (n *survivors) listTrees(h *hold) []ProcessTree {
	if p := n.byHold[h]; p != nil {
		return p.trees
	}
	return nil
}

func (n *survivors) handleTrack(h *hold, e Track) {
	known, isKnown := n.findTree(h, e.Tree.Variable)
	switch {
	case e.Ended && !isKnown:
		return
	case e.Ended:
		n.removeTree(h, e.Tree.Variable)
	case !h.stage.isHeld():
		n.work.Answer.Err = ErrNoHold
		return
	case known.Supervisor.PID != e.Tree.Supervisor.PID: // a late retry must not spare the command
		n.addTree(h, e.Tree)
	}
	n.records.putHold(h)
}

// toStored returns nil for a hold that has never had a command, an effect or a hook with processes.
func (n *survivors) toStored(h *hold) *StoredProcesses {
	p := n.byHold[h]
	switch {
	case p != nil:
		return &StoredProcesses{BootID: n.cfg.BootID, Trees: p.trees, Survivors: withoutPortUsers(p.found), Stop: p.stop.phase}
	case n.cfg.SearchesProcesses && h.request.Binding.Supervised: // Data 0.3: nil would stand for one of its records
		return &StoredProcesses{BootID: n.cfg.BootID}
	}
	return nil
}

// restoreProcesses tracks the processes of h again after a restart. That includes a reset hook, which the
// previous sidecar may have started at any time after the release.
func (n *survivors) restoreProcesses(h *hold, c HoldRecord, isSameBoot bool) {
	wasReleased := c.End == string(ownership.ReleasedByCaller)
	if n.cfg.SearchesProcesses {
		callerMayRun := isSameBoot && c.Binding.PID != 0 && !wasReleased
		stored := c.Processes
		switch {
		case stored == nil && callerMayRun:
			n.trackCommand(h)
		case stored != nil && stored.BootID == n.cfg.BootID && !stored.isEmpty():
			n.byHold[h] = &holdProcesses{trees: stored.Trees, found: stored.Survivors}
			n.restoreStop(h, stored.Stop)
		}
	}
	if wasReleased && n.hasResetHook(c.Scope) {
		n.trackHook(h)
	}
}

func (n *survivors) trackHook(h *hold) {
	n.addTree(h, ProcessTree{Variable: ResetHookVariable(h.lease)})
}

// onHoldClosed begins to watch the processes of a hold, and sets the time at which they are killed. A
// released hold gives them as long as its calls.
func (n *survivors) onHoldClosed(h *hold) {
	if first := h.request.holds[0]; h.activity == finished && first.stage.isHeld() {
		n.removeTree(h, commandVariable(h.request)) // the command goes on under the other scopes
	}
	n.trackPorts(h)
	if n.hasEndedEarly(h) {
		n.stopStep(h)
	}
	if n.byHold[h] == nil {
		return
	}
	n.quiescence.pinAppliedVersion(h)
	n.startWatching(h)
	killAt := n.latestKillTime(h)
	if h.activity == finished {
		killAt = n.fromNow(n.cfg.SettleTimeout)
	}
	n.timers.set(h, killWork, killAt)
}

// latestKillTime returns a time for the kill that lies before the authority can expire the lease.
func (n *survivors) latestKillTime(h *hold) boottime.Instant {
	return n.holds.currentTerm(h).Deadline.Add(n.cfg.Budget.Margin / 2)
}

// onLeaseLost brings the kill and the report forward for a hold that was being released.
func (n *survivors) onLeaseLost(h *hold) {
	p := n.byHold[h]
	if p == nil || !h.stage.isClosed() {
		return
	}
	n.startWatching(h)
	if due := n.timers.dueAt(h, killWork); due != 0 {
		n.timers.set(h, killWork, min(due, n.latestKillTime(h)))
	}
}

// startWatching sets the time from which the processes of h are reported. That is after the kill grace, or
// earlier if the lease can end before.
func (n *survivors) startWatching(h *hold) {
	p := n.byHold[h]
	if p.reportAt != 0 {
		return
	}
	afterKillGrace := n.fromNow(n.cfg.Budget.KillGrace + time.Second)
	due := min(afterKillGrace, n.latestKillTime(h))
	p.reportAt = max(due, n.fromNow(probeInterval))
	if len(p.found) > 0 && p.stop.phase == "" { // the survivors were found before a restart
		p.reportAt = n.now.Boot
	}
	n.timers.set(h, searchWork, p.reportAt)
}

// confirmNoneLeft reports whether no process of h is left. If that is not known yet, it has them searched
// for, and onSearched continues the release.
func (n *survivors) confirmNoneLeft(h *hold) bool {
	p := n.byHold[h]
	if p == nil {
		return true
	}
	n.quiescence.pinAppliedVersion(h)
	n.startWatching(h)
	if h.stage != draining && !p.workEnded { // an effect in flight may still start its command
		p.workEnded = true
		n.startSearch(h)
	}
	return false
}

func (n *survivors) startSearch(h *hold) {
	p := n.byHold[h]
	if p.searching {
		return
	}
	p.searching = true
	p.isFinal = p.workEnded
	n.timers.cancel(h, searchWork)
	p.beginsStop = p.stop.phase == StopDue
	n.work.Search = append(n.work.Search, Search{
		Hold:  h.term.Key,
		Trees: p.trees,
		Known: slices.DeleteFunc(withoutPortUsers(p.found), isOfStep),
		Ports: n.newPortSearch(h),
		Step:  n.newStepSearch(h),
	})
}

func (n *survivors) onSearched(h *hold, found []Survivor) {
	p := n.byHold[h]
	if p == nil || !p.searching {
		return
	}
	p.searching = false
	commandMayRun := h.activity != finished && h.request.Binding.Work != ""
	if p.isHidden && commandMayRun {
		found = append(slices.Clone(found), Survivor{})
	}
	hasStopAdvanced := p.advanceStop(found)
	if len(found) == 0 && p.isFinal {
		n.onAllGone(h)
		return
	}
	if hasStopAdvanced || !slices.Equal(found, p.found) {
		p.found = found
		n.records.putHold(h)
		n.letCallerLeave(h)
	}
	pause := probeInterval
	switch {
	case !p.isSearchedFor(): // the step of a superseded job has stopped, and its release follows
		return
	case p.stop.phase == StopDue, len(found) == 0 && p.workEnded:
		pause = 0
	case p.reportAt == 0: // its hold goes on
	case len(found) > 0 && n.hasPassed(p.reportAt):
		n.reportSurvivors(h)
	}
	if p.reported && pause > 0 {
		pause = slowSearchInterval
	}
	n.timers.set(h, searchWork, n.fromNow(pause))
}

// onAllGone continues the release. The record loses the trees that have a supervisor, because that may
// start other processes from now on.
func (n *survivors) onAllGone(h *hold) {
	if n.byHold[h].reported {
		n.addReport(Report{What: SurvivorsEnded, Lease: h.leaseRef()})
	}
	hadPorts := n.isSearchingPorts(h)
	delete(n.byHold, h)
	if h.stage == resetting {
		n.resetHooks.onHookEnded(h, h.reset)
	} else {
		n.records.putHold(h)
		n.quiescence.releaseIfWorkStopped(h)
	}
	n.resetHooks.startDueHooks()
	if hadPorts {
		n.openDelayedGates()
	}
}

// reportSurvivors repeats the report in each interval, because the authority may have lost it.
func (n *survivors) reportSurvivors(h *hold) {
	p := n.byHold[h]
	names := describeSurvivors(p.found)
	if !p.reported {
		p.reported = true
		n.addReport(Report{What: SurvivorsFound, Lease: h.leaseRef(), Detail: names})
	}
	for _, affected := range n.listAffectedHolds(h) {
		if n.sendSurvivorReport(affected, names) {
			p.reportAt = n.fromNow(n.cfg.Budget.Interval)
		}
	}
}

// listAffectedHolds returns h, and the holds that its command still has. The command is killed when it
// loses one scope, and what survives that works in all of them. The node may be cut off before the
// others end, so they are reported now.
func (n *survivors) listAffectedHolds(h *hold) []*hold {
	affected := []*hold{h}
	if _, hasCommand := n.findTree(h, commandVariable(h.request)); !hasCommand {
		return affected
	}
	for _, other := range h.request.holds {
		if other != h && other.stage.isHeld() {
			affected = append(affected, other)
		}
	}
	return affected
}

// sendSurvivorReport reports whether it has sent one. A lease that another hold still has needs none: it
// stays, and nothing would take the report back.
func (n *survivors) sendSurvivorReport(h *hold, names string) bool {
	ref := h.leaseRef()
	if h.isUse() {
		ref = h.delegation.LeaseRef
	}
	isStillHeld := n.isLeaseHeldByOther(h)
	if isStillHeld || !n.session.isActive() || n.reporting[ref.Lease] {
		return false
	}
	n.reporting[ref.Lease] = true
	n.session.sendCommand(survivorsCommand{LeaseRef: ref, names: names}.toCommand())
	return true
}

func (n *survivors) handleReportReply(r *Reply) {
	ref := r.To.Command.survivors.LeaseRef
	delete(n.reporting, ref.Lease)
	if r.Err != nil || !isDoneOrEnded(r.Answer) {
		n.addReport(Report{What: SurvivorsNotReported, Lease: ref, Detail: r.errorText()})
	}
}

// nameRemainingProcesses names the processes that delay the end of h. It returns "" if none was found.
func (n *survivors) nameRemainingProcesses(h *hold) string {
	if p := n.byHold[h]; p != nil {
		return describeSurvivors(p.found)
	}
	return ""
}

// delaysReset reports whether h is to clean a scope in which processes of a former hold may still work.
// The authority grants that lease if it has not heard of them.
func (n *survivors) delaysReset(h *hold) bool {
	if h.term.Purpose != lease.Clean {
		return false
	}
	for other := range n.quiescence.active {
		if other != h && other.term.Scope == h.term.Scope && n.byHold[other] != nil {
			return true
		}
	}
	return false
}

func (n *survivors) onSessionEnded() { clear(n.reporting) }
