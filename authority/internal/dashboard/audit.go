package dashboard

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/monitor/audit"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

const (
	defaultSince = "yesterday 18:00"
	// auditLines is how many lines one page reads. One decision about many scopes has hundreds.
	auditLines  = 500
	reportLines = 10000
	everybody   = "everybody"
)

type auditData struct {
	By, What  filterSelect
	SinceText string
	Since     time.Time
	Rows      []auditRow
	Forced    int
	Pager     pager
	Chain     audit.State
}

func (d *Dashboard) showAuditPage(r *request) (view, error) {
	data := &auditData{
		By:        r.newFilterSelect("Done by", "by", "people", "nodes", everybody),
		What:      r.newFilterSelect("What", "action", auditTopicNames()...),
		SinceText: cmp.Or(r.Value("since"), defaultSince),
	}
	q, err := data.parseQuery(r)
	if err != nil {
		r.Problem = describeError(err)
		return view{Template: "audit", Nav: "audit", Status: http.StatusBadRequest, Data: data}, nil
	}
	lines, err := d.Operator.Audit(r.Context(), r.User, q)
	if err != nil {
		return view{}, err
	}
	if data.Rows, err = d.loadAuditRows(r, lines.Rows); err != nil {
		return view{}, err
	}
	if err := d.addAffectedJobs(r, data.Rows); err != nil {
		return view{}, err
	}
	if r.Value("as") == "text" {
		return view{File: &file{Type: "text/plain; charset=utf-8", Write: func(w io.Writer) error { return writeAuditReport(w, data.Rows, lines) }}}, nil
	}
	data.Forced = len(filterRows(data.Rows, auditRow.isForced))
	data.Pager = r.newStorePager(lines)
	data.Chain, err = d.Operator.AuditChain(r.Context(), r.User)
	v := view{Template: "audit", Nav: "audit", Data: data}
	if data.By.selectsAll() { // the lines of nodes come too fast to be followed
		v.Shape = fixedShape
	}
	return v, err
}

func (a *auditData) parseQuery(r *request) (q operator.AuditQuery, err error) {
	q = operator.AuditQuery{Scope: "*", Search: r.Value("q"), Actions: actionsOfTopic(a.What.Chosen), Page: r.storePageRequest()}
	q.Page.Limit = auditLines
	if _, err := scope.ParsePattern(q.Search); err == nil {
		q.Scope, q.Search = q.Search, ""
	}
	if a.By.Chosen != everybody {
		q.By = store.Actors(a.By.Chosen)
	}
	if !a.By.selectsAll() {
		q.Page.Limit = 2 * pageRows
	}
	if r.Value("as") == "text" {
		q.Page = page.Request{Limit: reportLines, Count: page.CountNone}
	}
	q.Since, q.Until, err = r.parsePeriod(a.SinceText)
	if err == nil && q.Since.IsZero() {
		q.Since, err = timetext.Last(defaultSince, r.Board.Now.UTC())
	}
	a.Since = q.Since
	return q, err
}

// listDecisionsSince returns the latest decisions of users.
func (d *Dashboard) listDecisionsSince(r *request, since time.Time) ([]auditRow, error) {
	q := operator.AuditQuery{Scope: "*", By: store.Operators, Since: since, Page: page.Request{Limit: auditLines, Count: page.CountNone}}
	lines, err := d.Operator.Audit(r.Context(), r.User, q)
	if err != nil {
		return nil, err
	}
	return d.loadAuditRows(r, lines.Rows)
}

// loadAuditRows reads which reopenings were one decision, and returns the rows for the lines.
func (d *Dashboard) loadAuditRows(r *request, lines []store.AuditLine) ([]auditRow, error) {
	claims := filterRows(lines, func(line store.AuditLine) bool {
		return line.Action == auditaction.ReconcileClaimed && strings.HasPrefix(line.Actor, store.OperatorPrefix)
	})
	var ids []string
	for _, line := range claims {
		ids = append(ids, line.Lease)
	}
	leases, err := d.Operator.FindLeases(r.Context(), r.User, ids)
	if err != nil {
		return nil, err
	}
	decisions := map[auditStep]string{}
	for _, line := range claims {
		if l := leases[line.Lease]; l != nil && l.Decision() != "" {
			decisions[auditStepOf(line.Audit, auditaction.ScopeReopened)] = line.Actor + " " + l.Decision()
		}
	}
	return mergeRowsByDecision(buildAuditRows(lines), decisions), nil
}

// mergeRowsByDecision gives one row to the steps for which decisions has the same id.
func mergeRowsByDecision(rows []auditRow, decisions map[auditStep]string) (merged []auditRow) {
	rowOfDecision := map[string]int{}
	for _, row := range rows {
		id, isOfGroup := decisions[auditStepOf(row.Audit, row.Action)]
		if at, hasRow := rowOfDecision[id]; hasRow {
			merged[at].Scopes = append(merged[at].Scopes, row.Scope)
			continue
		}
		if isOfGroup {
			rowOfDecision[id] = len(merged)
		}
		merged = append(merged, row)
	}
	return merged
}

// addAffectedJobs sets the Job of the rows that a page shows.
func (d *Dashboard) addAffectedJobs(r *request, rows []auditRow) error {
	var ids []string
	for _, row := range rows {
		if row.Lease != "" {
			ids = append(ids, row.Lease)
		}
	}
	leases, err := d.Operator.FindLeases(r.Context(), r.User, ids)
	for i, row := range rows {
		l := leases[row.Lease]
		if l != nil && l.Holder.Kind != lease.HolderPerson {
			rows[i].Job = l
		}
	}
	return err
}

func writeAuditReport(w io.Writer, rows []auditRow, lines page.Of[store.AuditLine]) error {
	var text strings.Builder
	for _, row := range slices.Backward(rows) {
		on := cmp.Or(strings.Join(row.Scopes, ", "), row.Key, row.Node)
		if row.Job != nil {
			on += " (" + describeAffectedLease(*row.Job) + ")"
		}
		line := fmt.Sprintf("%s  %s %s", timetext.FormatWithWeekday(row.At.UTC()), formatActor(row.Actor), row.Verb)
		if on != "" {
			line += " " + on
		}
		if row.Reason != "" {
			line += ": " + row.Reason
		}
		text.WriteString(safetext.Visible(line) + "\n")
	}
	if lines.Next != "" {
		fmt.Fprintf(&text, "These are the latest %d entries. `forgeyard audit` prints all.\n", len(lines.Rows))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func describeAffectedLease(l lease.Lease) string {
	text := formatLeaseHolder(l)
	if l.Node != "" && !l.IsDelegation() {
		text += " on " + l.Node
	}
	if origin := l.Origin.Valid(); origin.By != "" {
		text += ", started by " + origin.By
	}
	return text + ", epoch " + l.Epoch.Dotted()
}

// Day returns the heading before a row, if its day differs from that of the row above.
func (a *auditData) Day(at int) string {
	const day = "Monday 2 January"
	if text := a.Rows[at].At.UTC().Format(day); at == 0 || text != a.Rows[at-1].At.UTC().Format(day) {
		return text
	}
	return ""
}

// auditRow is an entry of the audit log, or the entries of one decision about many scopes.
type auditRow struct {
	lease.Audit
	Verb   string
	Scopes []string // or patterns
	Key    string   // instead of Scopes

	Job *lease.Lease // of the job that the entry is about; nil: there is none, or its retention is over
}

// IsActorLong reports whether the name of the actor needs more than one line in a table.
func (row auditRow) IsActorLong() bool {
	const maxOnOneLine = 30
	return len(formatActor(row.Actor)) > maxOnOneLine
}

// buildAuditRows takes lines, the newest first. It leaves out those that only repeat a user's decision.
func buildAuditRows(lines []store.AuditLine) (rows []auditRow) {
	decided := reasonsByStep(lines)
	for _, line := range lines {
		a := line.Audit
		if isRedundantLine(a, decided) {
			continue
		}
		if seen, ok := decided[auditStepOf(a, auditaction.ReconcileClaimed)]; ok && a.Action == auditaction.ScopeReopened {
			a.Reason = seen // without the reason for which the scope was closed
		}
		a.Reason = reasonWithoutActor(a)
		row := auditRow{Audit: a, Verb: cmp.Or(actionPhrase(a.Action), a.Action)}
		if strings.HasPrefix(a.Action, auditaction.IdempotencyPrefix) {
			row.Key = a.Scope
		} else if a.Scope != "" {
			row.Scopes = []string{a.Scope}
		}
		rows = append(rows, row)
	}
	return rows
}

// reasonWithoutActor drops "frozen by NAME" and the like from the start of a reason, because the row says that.
func reasonWithoutActor(a lease.Audit) string {
	for _, start := range []string{"frozen by ", "drained by ", "reserved for "} {
		a.Reason = strings.TrimPrefix(a.Reason, start+a.Actor+" ")
	}
	return a.Reason
}

// isForced is false for a request that needs a second operator, because that has changed nothing.
func (row auditRow) isForced() bool {
	isRequest := row.Action == auditaction.ForceRequested || row.Action == auditaction.ForceUnreconciledRequested
	return !isRequest && slices.Contains(actionsOfTopic(forceReleaseTopic), row.Action)
}

// isReopeningOnNode reports whether a decision is a reopening that no operator has signed in for.
func (row auditRow) isReopeningOnNode() bool {
	return row.Action == auditaction.ScopeReopened && !strings.HasPrefix(row.Actor, store.OperatorPrefix)
}

// auditStep is one action of one transaction on one scope.
type auditStep struct {
	at            int64
	scope, action string
}

func auditStepOf(a lease.Audit, action string) auditStep {
	return auditStep{a.At.UnixMicro(), a.Scope, action}
}

// reasonsByStep returns the reasons of the lines, by their steps.
func reasonsByStep(lines []store.AuditLine) map[auditStep]string {
	out := make(map[auditStep]string, len(lines))
	for _, line := range lines {
		out[auditStepOf(line.Audit, line.Action)] = line.Reason
	}
	return out
}

// isRedundantLine reports whether a line of a user only says what follows from another line.
func isRedundantLine(a lease.Audit, decided map[auditStep]string) bool {
	if !strings.HasPrefix(a.Actor, store.OperatorPrefix) {
		return false
	}
	_, reopened := decided[auditStepOf(a, auditaction.ScopeReopened)]
	isClaimOfReopening := a.Action == auditaction.ReconcileClaimed && reopened
	return strings.HasPrefix(a.Action, auditaction.LeasePrefix) || a.Action == auditaction.SessionRevoked || isClaimOfReopening
}

const (
	forceReleaseTopic = "force-release"
	nodesTopic        = "nodes and tokens"
)

// auditTopic is an option of the filter.
type auditTopic struct {
	name  string
	verbs [][2]string // an action, and what a page says for it
}

func allAuditTopics() []auditTopic {
	return []auditTopic{
		{forceReleaseTopic, [][2]string{
			{string(lease.ForceReleased), "force-released"}, {string(lease.ForcedUnreconciled), "force-released, without a check,"},
			{auditaction.ReopenUnreconciled, "opened, without a check,"},
			{auditaction.ForceRequested, "asked for a force release of"},
			{auditaction.ForceUnreconciledRequested, "asked for a force release, without a check, of"},
		}},
		{"outcome set", [][2]string{
			{auditaction.EffectResolved, "set the outcome of a write in"},
			{auditaction.IdempotencyResolved, "set the outcome of"},
			{auditaction.EffectContradicted, "contradicted the stored outcome of a write in"},
			{auditaction.IdempotencyContradicted, "contradicted the stored outcome of"},
		}},
		{"blocked", [][2]string{
			{auditaction.ScopeBlockedByLease, "blocked, after an unclean end,"},
			{auditaction.ScopeBlocked, "blocked, for a lost grant,"},
			{auditaction.DataLoss, "blocked, after a data loss,"},
			{auditaction.ScopeQuarantined, "quarantined"},
			{auditaction.ReopenScheduled, "began the time until the reopening of"},
			{auditaction.ReopenCancelled, "reported that only a check can reopen"},
			{auditaction.ReportedLate, "reported an unknown outcome after the reopening of"},
		}},
		{"resets", [][2]string{
			{auditaction.ResetDue, "closed, until its reset,"},
			{auditaction.ResetFailed, "failed to reset, and will retry,"},
			{auditaction.ResetAwaited, "left to its reset hook"},
			{auditaction.ResetOverdue, "reported the overdue reset of"},
			{auditaction.ScopeCleaned, "reset"},
		}},
		{"data loss", [][2]string{
			{auditaction.RestrictionRestored, "restored a restriction of"},
			{auditaction.RestrictionLifted, "lifted again a restriction of"},
			{auditaction.QuarantineLifted, "lifted again the quarantine of"},
		}},
		{"reopened", [][2]string{
			{auditaction.ScopeReopened, "reopened"},
			{auditaction.ReconcileClaimed, "began to reconcile"},
		}},
		{"freeze and override", [][2]string{
			{auditaction.ReservationMade(reservation.Freeze), "froze"},
			{auditaction.ReservationProlonged(reservation.Freeze), "extended the freeze of"},
			{auditaction.ReservationReleased(reservation.Freeze), "lifted the freeze of"},
			{auditaction.FreezeOverridden, "overrode the freeze of"},
			{auditaction.ReservationMade(reservation.Drain), "drained"},
			{auditaction.ReservationReleased(reservation.Drain), "lifted the drain of"},
		}},
		{"reservations and queues", [][2]string{
			{auditaction.ReservationMade(reservation.Units), "reserved"},
			{auditaction.ReservationProlonged(reservation.Units), "extended the reservation of"},
			{auditaction.ReservationReleased(reservation.Units), "cancelled the reservation of"},
			{auditaction.PriorityChanged, "changed a priority in"},
			{auditaction.OrdinalLowered, "lowered the ordinal of"},
			{auditaction.OrdinalPassed, "rolled back past a higher ordinal of"},
			{auditaction.OrdinalRecorded, "reported a successful ordinal of"},
			{auditaction.OrdinalNotRecorded, "could not record a successful ordinal of"},
		}},
		{nodesTopic, [][2]string{
			{auditaction.NodeChanged(store.NodeRevoked), "revoked the node"},
			{auditaction.NodeChanged(store.NodeRemoved), "removed the node"},
			{auditaction.NodeChanged(store.NodeAdmitted), "restored the node"},
			{auditaction.NodeEnrolled, "enrolled the node"},
			{auditaction.JoinTokenMade, "made a join token"},
			{auditaction.JoinTokenRevoked, "revoked a join token"},
		}},
		{"rejected writes", [][2]string{{auditaction.WriteRejected, "rejected a stale write to"}}},
		{"sites and domains", siteActionPhrases()},
	}
}

func siteActionPhrases() [][2]string {
	return [][2]string{
		{string(domain.SiteAdded), "added a site"}, {string(domain.SiteJoined), "joined a site"},
		{string(domain.SiteRemoved), "removed a site"}, {string(domain.CameBack), "restarted"},
		{string(domain.PutBack), "detected that it was restored"}, {string(domain.Defended), "rejected an outdated claim to"},
		{string(domain.Made), "made the domain"}, {string(domain.Confirmed), "was confirmed as the owner of"},
		{string(domain.GivenUp), "got no response about"}, {string(domain.Gained), "gained"},
		{string(domain.Lost), "lost"}, {string(domain.Tied), "met a second owner of"},
		{string(domain.Opened), "opened, after its takeover,"}, {string(domain.StandbyNamed), "named a standby of"},
		{string(domain.StandbyDismissed), "dismissed the standby of"}, {string(domain.StandbyLetGo), "removed the standby of"},
		{string(domain.HandoverBegun), "began to hand over"}, {string(domain.HandoverCancelled), "cancelled the handover of"},
		{string(domain.HandedOver), "handed over"}, {string(domain.TakenOver), "took over"},
	}
}

func auditTopicNames() []string {
	names := []string{"everything"}
	for _, t := range allAuditTopics() {
		names = append(names, t.name)
	}
	return names
}

// actionsOfTopic returns the actions of a topic. Everything has none.
func actionsOfTopic(name string) (actions []string) {
	all := allAuditTopics()
	if at := slices.IndexFunc(all, func(t auditTopic) bool { return t.name == name }); at >= 0 {
		for _, v := range all[at].verbs {
			actions = append(actions, v[0])
		}
	}
	return actions
}

// actionPhrase returns what a page says for an action, or nothing.
func actionPhrase(action string) string {
	for _, t := range allAuditTopics() {
		for _, v := range t.verbs {
			if v[0] == action {
				return v[1]
			}
		}
	}
	return ""
}
