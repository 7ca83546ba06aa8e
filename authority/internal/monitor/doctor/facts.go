package doctor

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/storehealth"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/monitor/audit"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
)

// errNoStore is the reason of everything that was not read because the first read had failed.
const errNoStore = plainError("the store does not respond")

// plainError is an error that every reader may see. Others can name a record, or the host and the
// user of the database.
type plainError string

// Error implements error.
func (e plainError) Error() string { return string(e) }

// facts are all that the checks know. Each error belongs to the fields above it.
type facts struct {
	limits   Limits
	failover FailoverSettings
	policy   func(scope.Scope) lease.Policy
	// policyInForce also says whether a reset follows an unclean end.
	policyInForce func(lease.Record) lease.Policy
	hasResetHook  func(scope.Scope) bool
	inventory     *inventory.Inventory
	// rules has the time of the survey, and no expiry pause.
	rules lease.Facts
	// grace is the time after which the sweeper ends a lease that nobody waits for.
	grace time.Duration
	// slack is the time after which the sweeper has certainly done what is due.
	slack time.Duration

	history      engine.History
	restrictions engine.RestrictionStatus
	// silent is true if this replica has committed nothing for longer than its interval.
	silent bool
	// wasSilent is what silent was at the end of the survey.
	wasSilent bool
	// pause is the last expiry pause, by the store's clock.
	pause span

	// peers begins with this replica.
	peers        []peer
	silentPeers  []peer
	storeHistory storehealth.History
	schema       int64
	storeLatency time.Duration
	storeErr     error

	records
	recordsErr error
	// surveyed counts the leases, waiters and sessions that were read.
	surveyed int

	// quarantinedBy has the actor of each quarantine that was found in the audit log.
	quarantinedBy map[scope.Scope]string

	// awaited has the nodes whose reports are overdue after a data loss.
	awaited    []coordinator.Reporter
	awaitedErr error

	// silentNodes has the nodes for whose reports the closed scopes wait, as far as they were read.
	silentNodes map[tenantDataLoss][]string

	// regressedEpochs has the findings of all pages so far.
	regressedEpochs []store.Epochs
	// epochsRead counts only what this run has read.
	epochsRead int
	epochsErr  error

	// queuesBefore and queuesHalfway have the lengths of the queues one window and half a window ago. Each is nil if
	// the queues were not watched for so long.
	queuesBefore, queuesHalfway map[scope.Scope]int

	database    store.Database
	databaseErr error

	keyStoreLatency time.Duration
	probeErr        error

	// keys has the idempotency keys without an outcome. They are read after the survey.
	keys    []idempotency.Record
	keysErr error

	audit    audit.State
	auditErr error

	sites siteFacts

	webhooks webhookFacts

	// echoErr says why the test of the notifications could not be sent.
	echoErr error
}

type span struct{ from, to time.Time }

// isSweepOverdue reports whether the sweeper must have acted on something that was due at the given time.
func (f *facts) isSweepOverdue(at time.Time) bool {
	return f.Now.Sub(at) > f.slack && f.Now.Sub(f.pause.to) > f.slack
}

// assessNode returns the health of the node of a session.
func (f *facts) assessNode(s lease.Session) nodehealth.Status {
	return f.storeHistory.AssessNode(f.nodeOf(s).Health, s, f.Now)
}

// judgeClosedScopes returns the verdict on each closed scope of the survey.
func (f *facts) judgeClosedScopes() map[scope.Scope]*operator.Closure {
	calls := map[scope.Scope][]lease.Evidence{}
	for _, c := range f.Calls {
		calls[c.Effect.Scope] = append(calls[c.Effect.Scope], c)
	}
	closures := map[scope.Scope]*operator.Closure{}
	for _, r := range f.Scopes {
		if r.State != lease.Blocked && r.State != lease.Quarantined {
			continue
		}
		closed := operator.ClosureFacts{
			Now:          f.Now,
			Rules:        f.rules,
			Record:       r,
			Policy:       f.policyInForce(r),
			Latest:       f.Held[r.Scope],
			Unsettled:    f.unsettled[r.Scope],
			Calls:        calls[r.Scope],
			Pause:        f.history.Pause,
			HasHook:      f.hasResetHook(r.Scope),
			Reservations: f.Reservations,
		}
		if r.Forgotten {
			closed.Silent = f.silentNodes[dataLossOf(r)]
		}
		closures[r.Scope] = new(closed.Judge())
	}
	return closures
}

// reopensByItself reports whether a scope heals, or has a timed block. A block that has outlasted its time twice needs
// a look, because each restart of the authority begins that time again.
func (f *facts) reopensByItself(c *operator.Closure) bool {
	awaitsTime := c.Verdict.Step == operator.StepAwaitTime && !f.isSweepOverdue(c.Verdict.OverdueAt)
	return awaitsTime || f.healsByItself(c)
}

// peer is a live replica, with what it has said about itself.
type peer struct {
	id              string
	started, seenAt time.Time
	replicaNote
}

// replicaNote is what only a replica itself knows. Replicas of other versions read it: only add fields.
type replicaNote struct {
	Name         string        `json:"name"` // empty: the replica has stored no note
	Software     string        `json:"software"`
	Schema       int64         `json:"schema"` // the newest that it knows
	Policy       uint64        `json:"policy"`
	ClockAhead   time.Duration `json:"clock_ahead"` // of the store's clock, at least; negative: behind
	Deaf         bool          `json:"deaf"`        // it receives no notifications
	Certificates []Certificate `json:"certificates"`

	Connected int    `json:"connected"` // nodes
	Answered  int    `json:"answered"`  // nodes that listed their holds in the last run
	Disputed  []hold `json:"disputed"`  // holds that the store has given to another
	Doubtful  []hold `json:"doubtful"`  // holds with calls whose outcome is unknown

	Transactions transactionNote `json:"transactions,omitzero"`
	// IsRunning is true until a clean stop. Data 0.6: its notes lack this, so their age is no finding.
	IsRunning bool `json:"running,omitempty"`
}

// Certificate is one that the replica has loaded, and that only an operator renews.
type Certificate struct {
	Field     string    `json:"field"` // of the configuration
	ExpiresAt time.Time `json:"expires_at"`
	Command   string    `json:"command"` // that replaces it
	// IsReloadable is true if the replica needs no restart to use a new one.
	IsReloadable bool `json:"reloadable,omitempty"`
}

// hold is what a node says that it owns.
type hold struct {
	Node    string      `json:"node"`
	Scope   scope.Scope `json:"scope"`
	Epoch   epoch.Epoch `json:"epoch"`
	Unknown int         `json:"unknown"` // calls
}

// records are a survey with its indexes.
type records struct {
	store.Survey
	operator.ScopeIndex
	nodes     map[string]store.Node // by store.NodeKey
	unsettled map[scope.Scope][]lease.Lease
}

func indexSurvey(s store.Survey) records {
	r := records{
		Survey:     s,
		ScopeIndex: operator.IndexScopes(s),
		nodes:      coordinator.NodesByKey(s.Nodes),
		unsettled:  map[scope.Scope][]lease.Lease{},
	}
	for _, l := range s.Unsettled {
		r.unsettled[l.Scope] = append(r.unsettled[l.Scope], l)
	}
	return r
}

// listStatuses returns the status of a scope, and then what else closes it. c is its closure, or nil.
func (f *facts) listStatuses(s scope.Scope, c *operator.Closure) []operator.ScopeStatus {
	known := f.Collect(s, f.rules, f.policyInForce)
	known.Closure = c
	status, _ := known.DeriveStatus()
	return append([]operator.ScopeStatus{status}, known.ListOtherStatuses(status)...)
}

// nodeOf returns what is known of the node of a session. It is zero if nothing is.
func (r *records) nodeOf(s lease.Session) store.Node {
	return r.nodes[store.NodeKey(s.Node, s.Tenants)]
}
