package node

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// session begins and ends the session with the authority, and sends under it.
type session struct {
	*Node
	phase phase
	nonce string
	// id is empty while the node has no session.
	id string
	// record belongs to this session, or to the one that the node will resume.
	record SessionRecord
	// lockDelay is the longest lock delay that the authority has named.
	lockDelay time.Duration
	connected bool
	// detail tells users what is wrong with the session.
	detail string
	// siteWaitReason says why the site serves no node, as the authority said last.
	siteWaitReason string
	// revocation says who has revoked the node and why, if that was the response to its last registration.
	revocation string

	// storeFailure is why the store of the authority fails, as it said at storeFailedAt. It changes no decision.
	storeFailure  string
	storeFailedAt boottime.Instant

	// joining is the record of a new registration, while it is being stored.
	joining *SessionRecord
	// attempts counts the registrations, so that a late Written is ignored.
	attempts uint64
	// sent is the number of the last message.
	sent uint64
	// endedAt is the number of the last message of the previous session.
	endedAt uint64
	// deferred has the commands that are sent before the next message.
	deferred []Command
}

// phase says whether a process may register.
type phase uint8

const (
	starting phase = iota // its nonce is not stored yet
	running
	closing // the close may still be on its way, and ends whatever has this nonce
)

// noConnection is the prefix of the detail that callers get.
const noConnection = "this node has no connection to the authority: "

// remedies says what to change when the authority refuses a node.
var remedies = map[lease.Reason]string{
	lease.NodeConflict: "If both are to run, give each sidecar a node name and a data_dir of its own. " +
		"After a restore of the authority, this passes within its max_ttl",
	lease.TTLOutOfBounds: "Change session.ttl in the sidecar's configuration",
	lease.WrongSite: "Correct authority.addresses in the sidecar's configuration, or the name in DNS. " +
		"Its data_dir belongs to one site",
	lease.NodeRevoked: "A revoked node needs `forgeyard nodes restore` by an administrator. " +
		"A removed node must enrol again: delete node.pem and authority-ca.pem from its data_dir, give it a new join token, and restart it",
}

// isActive reports whether there is a session to keep alive.
func (n *session) isActive() bool { return n.id != "" && n.phase != closing }

// sendMessage sends a message, and returns its number.
func (n *session) sendMessage(m Message) uint64 {
	n.flushDeferred()
	n.sent++
	m.Number = n.sent
	m.Session = n.id
	m.Nonce = n.nonce
	m.SentAt = n.now.Boot
	n.work.Send = append(n.work.Send, m)
	return n.sent
}

func (n *session) sendCommand(c Command) {
	c.ID = n.newID()
	c.Session = n.id
	c.Nonce = n.nonce
	n.sendMessage(Message{Command: &c})
}

// batchDelay is how long a deferred command waits to be sent together with another message.
const batchDelay = time.Millisecond

// deferCommand sends a command with the next message, or after a moment.
func (n *session) deferCommand(c Command) {
	n.deferred = append(n.deferred, c)
	if len(n.deferred) == 1 {
		n.timers.set(nil, sendDeferred, n.fromNow(batchDelay))
	}
}

func (n *session) flushDeferred() {
	deferred := n.deferred
	if len(deferred) > 0 {
		n.deferred = nil
		n.timers.cancel(nil, sendDeferred)
	}
	for _, c := range deferred {
		n.sendCommand(c)
	}
}

func (n *session) onNonceStored(err error) {
	if err == nil {
		n.phase = running
	}
}

// handleRegistered stores the session that the authority has given. Holds of another one are lost.
func (n *session) handleRegistered(r Registered) {
	budget := n.cfg.Budget
	budget.LockDelay = r.LockDelay
	if err := budget.Validate(); err != nil {
		n.work.Joined = &Result{fmt.Errorf("the session budget of this sidecar does not fit the authority's lock_delay of %s: %w. "+
			"Raise session.margin or lower session.ttl in the sidecar's configuration, "+
			"or raise timing.lock_delay in the authority's", r.LockDelay, err)}
		return
	}
	n.joining = nil
	isSameSession := n.record.ID == r.Session && (n.id != "" || r.Resumed)
	if !isSameSession {
		// The reason is Revoked, because a lease that had expired is lost already.
		n.endSession(ownership.Revoked, "the authority gave this node a new session"+reasonSuffix(dataLossHint))
	}
	record := SessionRecord{
		ID:          r.Session,
		Nonce:       n.nonce,
		BootID:      n.cfg.BootID,
		TTL:         budget.TTL,
		Margin:      budget.Margin,
		AuthorityID: r.AuthorityID,
		ConfirmedAt: r.SentAt,
	}
	if r.Resumed { // resuming a session does not extend it
		record.ConfirmedAt = n.latestRecord().ConfirmedAt
		record.History = n.suspension.history
		record.HardwareLead = n.alarms.confirmedLead
	}
	n.lockDelay = max(n.lockDelay, r.LockDelay)
	if r.Resumed && n.id == r.Session { // this process has stored it before
		n.useSession(record)
		return
	}
	n.attempts++
	n.joining = &record
	n.records.writeAndContinue(continuation{then: thenJoin, attempt: n.attempts}, record)
}

// onSessionStored starts to use the session once its record is durable.
func (n *session) onSessionStored(attempt uint64, err error) {
	record := n.joining
	if record == nil || attempt != n.attempts {
		return
	}
	n.joining = nil
	if err != nil {
		n.work.Joined = &Result{fmt.Errorf("store session: %w", err)}
		return
	}
	n.useSession(*record)
}

// useSession starts to send on a new connection. A heartbeat that is in flight went to the former one.
func (n *session) useSession(record SessionRecord) {
	first := n.id == ""
	n.id = record.ID
	n.record = record
	n.connected = true
	n.detail = ""
	n.revocation = ""
	n.work.Joined = &Result{}
	n.setSiteWaitReason("")
	n.heartbeat.scheduleNext(n.now.Boot)
	n.endedLeases.restartPolling()
	n.sets.requestFetch()
	if first {
		n.former.awaitCallers()
		n.releases.resumePending()
		n.requests.resendWaiting()
	}
}

// latestRecord returns the record with the last confirmation.
func (n *session) latestRecord() SessionRecord {
	record := n.record
	record.ConfirmedAt = max(record.ConfirmedAt, n.trust.confirmed)
	record.History = n.suspension.history
	record.HardwareLead = n.alarms.confirmedLead
	return record
}

// handleNotRegistered reports why the registration was rejected. A revoked node stops at once, and its waiting
// requests fail. A later request waits for the next registration, because the node may be restored by then.
func (n *session) handleNotRegistered(a lease.Answer) {
	if a.Reason == lease.SiteWaits {
		n.detail = a.Detail
		n.revocation = ""
		n.setSiteWaitReason(a.Detail)
		n.requests.notifyUnanswered(a.Detail)
		return
	}
	detail := a.ReasonAndDetail()
	isRevoked := a.Reason == lease.NodeRevoked
	if isRevoked && n.record.ID != "" {
		n.endSession(ownership.Revoked, detail)
	}
	if isRevoked {
		n.requests.failAllAsRevoked(a.Detail)
	}
	if remedy := remedies[a.Reason]; remedy != "" {
		detail += ". " + remedy
	}
	n.handleConnectFailed(detail)
	if isRevoked {
		n.revocation = a.Detail
	}
}

func (n *session) handleConnectFailed(why string) {
	n.detail = why
	n.revocation = ""
	n.setSiteWaitReason("")
	n.requests.notifyUnanswered(noConnection + why)
}

// onSessionRejected ends a session that the authority no longer accepts, and registers a new one.
func (n *session) onSessionRejected(reason lease.Reason, detail string) {
	n.addReport(Report{What: SessionRefused, Detail: string(reason)})
	why := ownership.Expired
	switch reason {
	case lease.NodeRevoked:
		why = ownership.Revoked
	case lease.SessionUnknown:
		why = ownership.Revoked
		detail += reasonSuffix(dataLossHint)
	}
	n.endSession(why, "the authority refused the session: "+string(reason)+" "+detail)
	n.work.Reregister = true
}

// endSession loses every lease of the session, and forgets what was asked under it.
func (n *session) endSession(why ownership.Reason, detail string) {
	if n.joining != nil {
		n.joining = nil
		n.work.Joined = &Result{errors.New(detail)}
	}
	if n.phase == closing { // its response would be ignored
		n.work.Closed = &Result{}
	}
	n.id = ""
	n.record = SessionRecord{}
	n.connected = false
	n.detail = detail
	n.endedAt = n.sent
	n.work.SessionEnded = true
	n.work.Send = nil
	n.deferred = nil
	n.records.addChanges(DeleteSession{})
	n.delegations.onSessionEnded()
	n.losses.orphanAllHolds(why, detail)
	for _, part := range []interface{ onSessionEnded() }{
		&n.heartbeat, &n.reclaims, &n.suspension, &n.alarms, &n.trust, &n.versions, &n.sets, &n.requests, &n.queue, &n.quiescence,
		&n.survivors, &n.strays, &n.accounts, &n.results, &n.plannedEnds, &n.useReports,
	} {
		part.onSessionEnded()
	}
}

// closeIfIdle ends a session under which nothing is held. Requests that wait end with it, unless
// a restart follows.
func (n *session) closeIfIdle(e Close) {
	n.useReports.sendReports()
	n.delegations.closeAll()
	keepsSession := func(h *hold) bool {
		onlyWaits := h.request.queueState != unqueued && !h.isGranted()
		return h.stage != remembered && (e.IsRestart || !onlyWaits)
	}
	canSend := n.isActive() && n.connected
	hasLeftovers := len(n.strays.leases) > 0 || len(n.former.byID) > 0
	if !canSend || hasLeftovers || slices.ContainsFunc(n.holds.oldestFirst(), keepsSession) {
		n.work.Closed = &Result{}
		return
	}
	if n.results.isReportingInterruption() { // a close before the response would be no final report
		n.results.deferredClose = &e
		return
	}
	n.phase = closing
	n.heartbeat.onSessionEnded() // their responses would find the session ended
	n.sets.onSessionEnded()
	c := Command{Close: true}
	if e.JournalSettled && n.accounts.areAllCovered() && len(n.results.unrecorded) == 0 {
		c.NothingLeftIn = n.results.generation
	}
	n.sendCommand(c)
}

func (n *session) handleCloseReply(r *Reply) {
	a := r.Answer
	switch {
	case r.Err != nil:
		n.work.Closed = &Result{fmt.Errorf("close session: %w", r.Err)}
	case !isDoneOrEnded(a):
		n.work.Closed = &Result{fmt.Errorf("close session: %s (%s): %s", a.Code, a.Reason, a.Detail)}
	default:
		n.addReport(Report{What: SessionClosed})
		n.records.addChanges(DeleteSession{})
		n.work.Closed = &Result{}
	}
}

// storeLastConfirmation stores the last confirmation. Each heartbeat stores only the one before it, so the next
// process would count leases as expired that are still valid.
func (n *session) storeLastConfirmation() {
	if n.isActive() {
		n.records.addChanges(n.latestRecord())
	}
}

// isDoneOrEnded reports whether a command has ended something, or found it ended.
func isDoneOrEnded(a lease.Answer) bool { return a.Code == lease.Done || a.Code == lease.AlreadyEnded }

// SiteWaitsError says that the authority serves no node until it knows what its site owns.
type SiteWaitsError struct {
	Why string // for users
}

func (e *SiteWaitsError) Error() string { return e.Why }

// siteWaitReason returns the reason in a *SiteWaitsError, and else nothing.
func siteWaitReason(err error) string {
	if waits, ok := errors.AsType[*SiteWaitsError](err); ok {
		return waits.Why
	}
	return ""
}

// setSiteWaitReason records why the site waits. An empty text clears the reason. It changes what
// users are told, and no decision.
func (n *session) setSiteWaitReason(why string) {
	if why == n.siteWaitReason {
		return
	}
	n.siteWaitReason = why
	waitsForAuthority := n.trust.Doubt == ownership.AuthorityUnreachable || n.trust.Doubt == ownership.SiteWaits
	if why != "" && waitsForAuthority {
		next := n.trust.Trust
		next.Doubt, next.Detail = ownership.SiteWaits, why
		n.trust.setTrust(next)
	}
}

func (n *session) handleNews(e News) {
	if e.StoreFailure == "" {
		n.versions.handlePushedGrants(e)
		return
	}
	n.storeFailure = e.StoreFailure
	n.storeFailedAt = n.now.Boot
	n.requests.notifyStoreFailure(e.StoreFailure)
}

// currentStoreFailure is empty once the authority has stopped repeating it.
func (n *session) currentStoreFailure() string {
	if n.hasPassed(n.storeFailedAt.Add(responseTimeout)) {
		return ""
	}
	return n.storeFailure
}

// clearOldStoreFailure tells the waiting callers that the store works again.
func (n *session) clearOldStoreFailure() {
	if n.storeFailure != n.currentStoreFailure() {
		n.storeFailure = ""
		n.requests.notifyStoreFailure("")
	}
}

// uncertaintyReason says why the session was not confirmed in time.
func (n *session) uncertaintyReason() (ownership.Reason, string) {
	if n.siteWaitReason != "" {
		return ownership.SiteWaits, n.siteWaitReason
	}
	if n.records.isDiskDead() && n.now.Delayed == ownership.NoReason {
		return ownership.SlowDisk, "not renewed: " + n.records.describeDiskProblem()
	}
	return n.now.uncertaintyReason()
}

// isWaitingForDomain reports whether a request waits for its domain, and not for a holder.
func isWaitingForDomain(p *ownership.Place) bool {
	return p != nil && lease.Reasons()[p.ParkedFor].WaitsForSite
}

func (n *requests) failForOtherSite(r *request, site, detail string) {
	for _, h := range r.holds {
		h.term.Site = site
	}
	n.failWithCause(r, lease.OtherSite, ownership.OtherSite, detail, nil)
}
