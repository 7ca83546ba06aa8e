package lease

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

// State is the state of a lease. States persist and travel as their text.
type State string

// A lease keeps others out of its scope in every state but Ended, which is final (DESIGN 3, Lease).
const (
	Granted  State = "granted"  // Its session has not claimed it yet, so nothing runs under it.
	Live     State = "live"     // Its holder may act.
	Draining State = "draining" // It was ended early, but its holder may not know that yet.
	Ended    State = "ended"    // Its holder can no longer act. The record stays as a tombstone.
)

// Purpose says what a lease is for.
type Purpose string

// [Lease.Purpose] explains these purposes (DESIGN 3, Lease).
const (
	Work      Purpose = "work"
	Reconcile Purpose = "reconcile"
	Clean     Purpose = "clean"
)

// EndReason says why a lease ended or drains.
type EndReason string

// All of these reasons are shown to users.
const (
	Released      EndReason = "released"       // Its holder has given it back, and nothing acts under it.
	CallerGone    EndReason = "caller-gone"    // The holder's process or stream has ended first (FC-12).
	Expired       EndReason = "expired"        // Its session has gone silent.
	Unclaimed     EndReason = "unclaimed"      // It was granted, but not claimed in time.
	ForceReleased EndReason = "force-released" // An operator has ended it, and has given a reason.
	// ForcedUnreconciled is ForceReleased by an operator who also accepts, in the audit log, what the
	// holder may have left behind: it closes no scope.
	ForcedUnreconciled EndReason = "force-released-unreconciled"
	Revoked            EndReason = "revoked" // The authority has taken it back.
	Superseded         EndReason = "superseded"
	HandedOff          EndReason = "handed-off"
	MaxHold            EndReason = "max-hold"    // It was held for longer than the policy allows.
	HistoryWasCut      EndReason = "history-cut" // The store has had a data loss (DESIGN 5.8).
	DoublyOwned        EndReason = "doubly-owned"
)

// Authority is the actor of what the authority does by itself, in EndedBy and
// in the audit log.
const Authority = "authority"

// HolderKind says what sort of thing holds a lease.
type HolderKind string

// A request names one of these kinds (DESIGN 3, Lease).
const (
	HolderRun                 HolderKind = "run"
	HolderJobAttempt          HolderKind = "job-attempt"
	HolderController          HolderKind = "controller"
	HolderDeployment          HolderKind = "deployment"
	HolderRelease             HolderKind = "release"
	HolderInfrastructureApply HolderKind = "infrastructure-apply"
	HolderQueueSubmission     HolderKind = "queue-submission"
	// HolderPerson is an operator who reconciles a scope by hand. Such a lease has
	// no session: no sidecar acts under it, so time alone ends it, cleanly.
	HolderPerson HolderKind = "person"
)

// HolderKinds returns the kinds of holders for which a sidecar can request a lease.
func HolderKinds() []HolderKind {
	return []HolderKind{
		HolderRun, HolderJobAttempt, HolderController, HolderDeployment,
		HolderRelease, HolderInfrastructureApply, HolderQueueSubmission,
	}
}

// Holder is who holds a lease, in the words of the platform.
type Holder struct {
	Kind HolderKind `json:"kind"`
	ID   string     `json:"id"`
}

// String returns the name that commands take: run:web-7. The id of an operator begins with
// the kind already.
func (h Holder) String() string {
	if h.Kind == "" || strings.HasPrefix(h.ID, string(h.Kind)+":") {
		return h.ID
	}
	return string(h.Kind) + ":" + h.ID
}

// HolderOf reads a holder from SupersededBy, which has a space between kind and id,
// or from the text of String. No kind contains either separator.
func HolderOf(text string) Holder {
	at := strings.IndexAny(text, " :")
	if at < 0 {
		return Holder{ID: text}
	}
	return Holder{Kind: HolderKind(text[:at]), ID: text[at+1:]}
}

// SetVersion is the version of a set, which is the list of the leases of one session. It rises when one of them is
// granted, drains or ends. Generations are compared first (DESIGN 3, Session 4).
type SetVersion struct {
	Generation epoch.Generation `json:"generation"`
	Version    uint64           `json:"version"`
}

// Before reports whether v is older than o.
func (v SetVersion) Before(o SetVersion) bool {
	if v.Generation != o.Generation {
		return v.Generation < o.Generation
	}
	return v.Version < o.Version
}

// Next reports whether o is exactly one newer than v: the only hint that may
// be applied as a delta (DESIGN 3, Session 5).
func (v SetVersion) Next(o SetVersion) bool {
	return v.Generation == o.Generation && v.Version+1 == o.Version
}

// Lease is one grant of one scope. It counts against the scope until its State is Ended, and then stays
// as a tombstone. Only the authority writes it, and all of its times are by the clock of the store.
//
// A field that is called fixed is set with the grant. [Validate] rejects any later change of it.
//
// Most leases belong to the session of a sidecar. Three kinds have no session:
//
//   - A keep holds the scope for a pipeline, between two of its jobs.
//   - An operator's claim holds a closed scope while the operator reconciles it.
//   - A stand-in is created as Ended. It keeps the scope closed for a use of which the store has no lease,
//     such as one that a data loss has erased, or one at another site.
type Lease struct {
	// ID is a ULID. A node chooses it before it sends its request. After a restore that request can be
	// granted again, so only ID and Epoch together name one grant. Fixed.
	ID string `json:"id"`
	// Scope is what the lease holds. A request for several scopes gets one lease for each. Fixed.
	Scope scope.Scope `json:"scope"`
	// Slots are the numbers of the units that the lease takes. An exclusive lease has slot 0. Leases that
	// have not ended never share a slot. Without slots the lease runs beside others, and no fencing token
	// guards it. Fixed.
	Slots []int `json:"slots"`
	// Exclusive says that no other lease may take a slot until this one has ended. It is true for the
	// holder of an exclusive scope, and for every grant to reconcile or to clean. Fixed.
	Exclusive bool `json:"exclusive"`
	// Holder is who the lease is for, as its request says. Its Kind also tells a keep, a delegation and an
	// operator's claim from the lease of a job. It is zero for a stand-in that a node has reported. Fixed.
	Holder Holder `json:"holder"`
	// Origin is what the job says about itself. It is only shown to users, and may be zero. Fixed.
	Origin Origin `json:"origin,omitzero"`
	// Session is the id of the session whose heartbeats renew the lease. Only that session can claim or
	// release it. It is empty for a keep, an operator's claim and a stand-in. Fixed.
	Session string `json:"session"`
	// Node is the node of Session. Only that node can report what the lease has left, also from a later
	// session. It is empty without a session, except in a stand-in that a node has reported. Fixed.
	Node string `json:"node"`
	// Epoch is the fencing token. It is never above Record.Epoch, and a grant takes one above all earlier
	// ones. Two kinds of new leases have an older one: the use of a delegation that becomes a lease, and a
	// lease that returns after a data loss. A delegation has the last epoch of its block. Fixed.
	Epoch epoch.Epoch `json:"epoch"`
	// Purpose is Work for a job, which is granted only on an open scope. Reconcile is for whoever checks a
	// closed scope, and Clean is for a reset hook. Fixed.
	Purpose Purpose `json:"purpose"`
	// State begins as Granted, or as Live if the grant needs no claim. It moves only forward, in the order
	// Granted, Live, Draining, Ended, and may skip a state. The one exception is [Reclaim], which makes a
	// lease live again that drains because of a failover.
	State State `json:"state"`
	// AcquiredAt is the time of the grant. The policy's MaxHold counts from here. Fixed.
	AcquiredAt time.Time `json:"acquired_at"`
	// ClaimBy is when a lease that is still Granted ends as Unclaimed. It ends no lease in any other
	// state. Fixed.
	ClaimBy time.Time `json:"claim_by"`
	// MaxUntil is the lease's own limit, which no heartbeat moves. When it has passed, a live lease drains,
	// and one without a session ends. The grant to a job takes it from the policy's MaxHold, or from a
	// reservation that follows. [Renew] can move it later, and an operator who claims the scope again sets
	// it anew. Zero means no limit.
	MaxUntil time.Time `json:"max_until"`

	// DrainUntil is the expiry that the session had when the lease began to drain. Later heartbeats do not
	// move it. One lock delay later the holder no longer trusts the lease, so the lease can end without a
	// report of its node, unless processes of the holder are known to run on. It is zero if the lease has not
	// drained. The end keeps it, and Reclaim clears it.
	DrainUntil time.Time `json:"drain_until"`
	// DrainVersion is the first set version of the session that shows the drain. A sidecar reports it as
	// applied only when nothing acts under the lease, so the lease then ends without waiting for
	// DrainUntil. It is set and cleared together with DrainUntil.
	DrainVersion SetVersion `json:"drain_version"`

	// EndedAt is when State became Ended. It is zero until then.
	EndedAt time.Time `json:"ended_at"`
	// EndReason says why the lease drains or has ended. It is empty exactly while the lease is Granted or
	// Live. The reason of a drain stays when the lease ends. Only a force release replaces it, or another
	// early end of a lease that could still be reclaimed.
	EndReason EndReason `json:"end_reason"`
	// EndedBy is who has decided EndReason: [Authority], [ByFailover], "node NAME" or an operator. Ignore
	// it without an EndReason: it may then hold a mark (see legacy.go).
	EndedBy string `json:"ended_by"`
	// EndDetail explains EndReason to users, and is set with it. Examples are an operator's reason, and
	// "the outcome of 2 of its effects is unknown". It may be empty.
	EndDetail string `json:"end_detail"`
	// Unknown counts the effects without a known outcome, as the node last reported them: with its release,
	// or later with an [Account]. An operator who resolves an effect does not lower it. 0 proves nothing
	// unless Accounted is true.
	Unknown int `json:"unknown"`
	// Unsettled says that the lease has ended, and keeps its scope closed: no scope is Open while it has
	// such a lease (I6). An unclean end sets it, unless the policy is free and no process of the holder is
	// known to run on. A reset that is due or is retried sets it too. It is cleared when the node reports
	// that nothing is left, when a reset has succeeded, and when the scope is reopened.
	Unsettled bool `json:"unsettled"`
	// Accounted says that the evidence of an ended lease is complete, although it may have unknown effects.
	// A release sets it if the node's journal reaches back to the grant, and so does a later Account. It is
	// also set where no report is needed: at the end of a keep, and at a clean end that only leaves a reset.
	Accounted bool `json:"accounted"`
	// Confirm says that the sidecar sends an effect only after the authority has recorded it. The evidence
	// is then complete without a report. It is the policy's ConfirmEach at the grant. Fixed.
	Confirm bool `json:"confirm"`

	// Lineage names the operation that the lease belongs to, over several holders, such as "build-7/test".
	// It comes from the request, and a keep inherits it. It is empty if there is none. Fixed.
	Lineage string `json:"lineage,omitempty"`
	// Ordinal is the number that the request has in the order of its scope, such as a build number. The grant
	// raises Record.Started to it, and the success of the holder Record.Ordinal. 0 means none. Fixed.
	Ordinal uint64 `json:"ordinal,omitempty"`

	// Supersedable says that a newer request may replace the lease. Fixed.
	Supersedable bool `json:"supersedable,omitempty"`
	// SupersededBy is "kind id" of the holder of that newer request, as [HolderOf] reads it. It is empty
	// until [Facts.Supersede] sets it, and never changes afterwards. The lease still counts. Its holder
	// starts no new effect unless it MayCleanUp, and has to release.
	SupersededBy string `json:"superseded_by,omitempty"`
	// SupersedeUntil is when a superseded lease that is still live begins to drain. It is set once, with
	// SupersededBy, and is zero until then.
	SupersedeUntil time.Time `json:"supersede_until"`

	// Marks are further facts, which can change in any state. A change replaces the map, because the copies
	// of a lease share it. It is nil if there are none. Read it with CurrentMarks, or with a method such as
	// IsRecalled.
	Marks Marks `json:"marks,omitempty"`

	// Labels are the labels that the inventory listed for the device when this use of it began. The
	// authority adds them to its responses to the node. They are empty in a lease that a store returns.
	Labels device.Labels `json:"labels,omitempty"`
	// OnUncleanEnd is the present policy of the scope. The authority adds it to those responses in which
	// the node needs it, and never stores it. Empty means that it was not named.
	OnUncleanEnd OnUncleanEnd `json:"-"`
}

// Units is how much of its scope the lease takes. A lease that runs beside others takes 0.
func (l Lease) Units() int { return len(l.Slots) }

// ScopeState says whether a scope admits work. Whether it is free, owned or draining is not stored, but
// derived from its leases, so that the two cannot disagree (DESIGN 3, Scope 3).
type ScopeState string

const (
	Open        ScopeState = "open"
	Blocked     ScopeState = "blocked-for-reconciliation"
	Quarantined ScopeState = "quarantined"
)

// Record is the row of a scope. It is never deleted, so that no epoch is issued twice. A scope without a
// row counts as one that has only Scope and the state Open. Only the authority writes a record, under the
// lock of its scope, and all of its times are by the clock of the store.
type Record struct {
	// Scope is the key of the row. It never changes.
	Scope scope.Scope `json:"scope"`
	// Epoch is the highest fencing token that was issued for the scope. It never falls (I2). Each grant
	// raises it. So do a force release, the end of a delegation, and a node's proof of a grant that the
	// store has lost. It can therefore be above the epoch of the present holder. 0 means that the store
	// knows of no grant.
	Epoch epoch.Epoch `json:"epoch"`
	// State says whether work may be granted, which needs Open. It is never Open while Forgotten is true or
	// a lease is Unsettled (I6). It does not say whether the scope is held: only the leases do. After a
	// takeover from another site or a data loss, an Open row can count as Blocked: read it through
	// [Facts.CloseUnseen] and [Facts.EffectiveRecord].
	State ScopeState `json:"state"`
	// Reason tells users why the scope is not open. It is empty while the scope is Open. It can change while
	// the scope stays closed, for example when a node reports its effects.
	Reason string `json:"reason"`
	// Forgotten says that a holder may have acted of which the store has no lease. It is set by a data loss,
	// by the proof of a lost grant, and when records contradict each other. To settle the known leases is
	// then not enough. The scope opens when all nodes have reported, when it is reconciled, or after a reset
	// under a new lease. Every reopening clears it.
	Forgotten bool `json:"forgotten"`
	// ForgottenAt is when Forgotten was set, or the time of the data loss that is its cause. Earlier reports
	// of nodes do not count. A further data loss moves it, so that all nodes must report again. It is zero
	// unless Forgotten is true.
	ForgottenAt time.Time `json:"forgotten_at"`
	// Ordinal is the highest ordinal of a request that has succeeded. A request with a lower one is rejected
	// as outdated, unless it is a rollback (FC-38). It falls only when an operator lowers it, at this site or
	// at another one. 0 means that no ordinal is outdated.
	Ordinal uint64 `json:"ordinal,omitempty"`
	// OrdinalEpoch is the epoch of the last success, or after a lowering the last epoch that it takes back. It tells
	// a merge of two histories whether a lowering applies to Ordinal. 0 means unknown, so read it through
	// OrdinalState.
	OrdinalEpoch epoch.Epoch `json:"ordinal_epoch,omitzero"`
	// Lowering is the last lowering of Ordinal. It stays, so that a late report of a success that it has
	// taken back does not raise Ordinal again. It is zero if there was none.
	Lowering Lowering `json:"lowering,omitzero"`
	// Started has the highest ordinal that was granted since the last lowering. A request with a lower one is
	// rejected too, unless it is a rollback or has Ordinal. It is zero if there was no such grant.
	Started StartedOrdinal `json:"started,omitzero"`
	// Listing belongs to the authority's inventory of devices, and the rules of this package only preserve
	// it. It is empty, except in three cases:
	//
	//   - For a device that is in use or closed: its entry in the inventory when that use began. It is
	//     cleared when the device is open and free again.
	//   - For a device name that no inventory had listed at its first grant: a note of that.
	//   - For the queue of a tenant's devices: the version of the inventory in force.
	Listing string `json:"listing,omitempty"`
	// Queued counts the requests that wait for the scope, parked ones too. It changes in the transaction in
	// which a request joins or leaves the queue.
	Queued int `json:"queued,omitempty"`
	// DueAt is when the authority must look at the queue and the reservations of the scope again, although
	// no lease ends (I9). Each transaction that serves the queue sets it anew. A time in the past means at
	// once, and zero means never.
	DueAt time.Time `json:"due_at"`
	// UncheckedEnd tells the next job whose job has ended uncleanly before it. [ReopenAfterTime] sets it, and
	// the next grant for work moves it to its lease. No rule reads it.
	UncheckedEnd string `json:"unchecked_end,omitempty"`
}

// LockFile is the identity of the file whose flock proves that the former
// process of a node is dead (DESIGN 3, Session 8).
type LockFile struct {
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

// SessionEnd says why a session row was ended.
type SessionEnd string

const (
	SessionOpen     SessionEnd = ""
	SessionClosed   SessionEnd = "closed"   // Its own process has closed every gate, so it is silent at once.
	SessionReplaced SessionEnd = "replaced" // Its node has registered anew after its time had passed.
	SessionRevoked  SessionEnd = "revoked"
)

// Session records that one sidecar process is alive. Each heartbeat moves ExpiresAt, and so renews all leases
// of the session together. A lease needs no renewal of its own.
type Session struct {
	ID      string   `json:"id"`
	Node    string   `json:"node"`
	Tenants []string `json:"tenants"`
	// Nonce identifies the process of the sidecar. A process that resumes the session replaces it.
	Nonce    string        `json:"nonce"`
	BootID   string        `json:"boot_id"`
	LockFile LockFile      `json:"lock_file"`
	TTL      time.Duration `json:"ttl"`
	// LockDelay is the longest lock delay that was sent to the sidecar, whose budget depends on it.
	LockDelay  time.Duration `json:"lock_delay"`
	Registered time.Time     `json:"registered_at"`
	ExpiresAt  time.Time     `json:"expires_at"`
	SetVersion uint64        `json:"set_version"`
	// Applied is the set version up to which the sidecar has closed its gates and cut its connections.
	Applied SetVersion `json:"applied"`
	EndedAt time.Time  `json:"ended_at"`
	End     SessionEnd `json:"end"`
	// Grace is how long an expired lease of the session stays, unless another request needs its scope.
	Grace time.Duration `json:"grace,omitempty"`
}

// Version is the present set version of s under generation g.
func (s Session) Version(g epoch.Generation) SetVersion {
	return SetVersion{Generation: g, Version: s.SetVersion}
}
