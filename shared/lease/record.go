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

// The states of a lease (DESIGN 3, Lease). Only Ended is final.
const (
	Granted  State = "granted"  // given, not yet claimed by its session; nothing runs under it
	Live     State = "live"     // claimed
	Draining State = "draining" // ended early while its session lives: still counts, nobody else is granted
	Ended    State = "ended"    // tombstone
)

// Purpose says what a lease is for.
type Purpose string

// The purposes of a lease (DESIGN 3, Lease).
const (
	Work      Purpose = "work"
	Reconcile Purpose = "reconcile"
	Clean     Purpose = "clean"
)

// EndReason says why a lease ended or drains.
type EndReason string

// The reasons. All of them are shown to users.
const (
	Released      EndReason = "released"       // by its holder, quiescent
	CallerGone    EndReason = "caller-gone"    // the holder's process or stream ended first (FC-12)
	Expired       EndReason = "expired"        // its session went silent
	Unclaimed     EndReason = "unclaimed"      // granted, never claimed in time
	ForceReleased EndReason = "force-released" // by an operator, with a reason
	// ForcedUnreconciled is ForceReleased by an operator who also accepts, in the audit log, what the
	// holder may have left behind: it closes no scope.
	ForcedUnreconciled EndReason = "force-released-unreconciled"
	Revoked            EndReason = "revoked" // by the authority
	Superseded         EndReason = "superseded"
	HandedOff          EndReason = "handed-off"
	MaxHold            EndReason = "max-hold"    // longer than the policy allows
	HistoryWasCut      EndReason = "history-cut" // the store had a data loss (DESIGN 5.8)
	DoublyOwned        EndReason = "doubly-owned"
)

// Authority is the actor of what the authority does by itself, in EndedBy and
// in the audit log.
const Authority = "authority"

// HolderKind says what sort of thing holds a lease.
type HolderKind string

// The kinds of holders (DESIGN 3, Lease).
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

// SetVersion orders the sets of leases of one session: (generation, version),
// compared in that order (DESIGN 3, Session 4).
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

// Lease is one grant of one scope to one session. IDs are ULIDs.
type Lease struct {
	ID         string      `json:"id"`
	Scope      scope.Scope `json:"scope"`
	Slots      []int       `json:"slots"` // exclusive scopes have slot 0; none: it runs beside others and no token guards it
	Exclusive  bool        `json:"exclusive"`
	Holder     Holder      `json:"holder"`
	Origin     Origin      `json:"origin,omitzero"`
	Session    string      `json:"session"`
	Node       string      `json:"node"`
	Epoch      epoch.Epoch `json:"epoch"`
	Purpose    Purpose     `json:"purpose"`
	State      State       `json:"state"`
	AcquiredAt time.Time   `json:"acquired_at"`
	ClaimBy    time.Time   `json:"claim_by"`  // meaningful while Granted
	MaxUntil   time.Time   `json:"max_until"` // zero: no limit of its own

	// Why and until when it drains; kept when it has ended.
	DrainUntil   time.Time  `json:"drain_until"`
	DrainVersion SetVersion `json:"drain_version"`

	EndedAt   time.Time `json:"ended_at"`
	EndReason EndReason `json:"end_reason"`
	EndedBy   string    `json:"ended_by"`   // who has ended it; ignore it without EndReason
	EndDetail string    `json:"end_detail"` // an operator's reason, or "the outcome of 2 of its effects is unknown"
	Unknown   int       `json:"unknown"`    // effects with an unknown outcome
	// Unsettled: it ended uncleanly and nobody has reported yet what it left behind.
	// Its scope stays blocked until somebody has (I6).
	Unsettled bool `json:"unsettled"`
	// Accounted: its node has reported what it left; the evidence is complete.
	Accounted bool `json:"accounted"`
	Confirm   bool `json:"confirm"` // every effect is confirmed by the authority before it is sent

	Lineage string `json:"lineage,omitempty"` // the operation that it belongs to, over several holders
	Ordinal uint64 `json:"ordinal,omitempty"` // of the request; 0: none

	// A newer request may replace it. Once marked it starts no new effect,
	// settles and releases; after SupersedeUntil it is ended early.
	Supersedable   bool      `json:"supersedable,omitempty"`
	SupersededBy   string    `json:"superseded_by,omitempty"` // "kind id" of the newer holder: HolderOf reads it
	SupersedeUntil time.Time `json:"supersede_until"`

	// Marks are further facts. Read them with CurrentMarks, or with a method such as IsRecalled.
	Marks Marks `json:"marks,omitempty"`

	// Labels are the labels that the inventory lists for the device. Only responses to its node have them.
	Labels device.Labels `json:"labels,omitempty"`
	// OnUncleanEnd is the present policy of the scope. It is never stored: only responses to its node have it.
	OnUncleanEnd OnUncleanEnd `json:"-"`
}

// Units is how much of its scope the lease takes; 0: it runs beside others.
func (l Lease) Units() int { return len(l.Slots) }

// ScopeState is what is stored of a scope; Free, Owned and Draining are
// derived from its leases so that they cannot disagree (DESIGN 3, Scope 3).
type ScopeState string

// The stored scope states.
const (
	Open        ScopeState = "open"
	Blocked     ScopeState = "blocked-for-reconciliation"
	Quarantined ScopeState = "quarantined"
)

// Record is the row of a scope. It is never deleted (DESIGN 3, Epoch 2).
type Record struct {
	Scope  scope.Scope `json:"scope"`
	Epoch  epoch.Epoch `json:"epoch"` // the highest ever issued
	State  ScopeState  `json:"state"`
	Reason string      `json:"reason"` // why it is not open
	// Forgotten: it had a data loss or its records contradict each other, so holders that no record
	// names may have acted. Only somebody who has checked the scope can reopen it.
	Forgotten bool `json:"forgotten"`
	// ForgottenAt is when that was found out last: earlier reports of nodes do not count.
	ForgottenAt time.Time `json:"forgotten_at"`
	// Ordinal is the highest of a request that succeeded: a lower one is
	// outdated, however it waits (FC-38).
	Ordinal uint64 `json:"ordinal,omitempty"`
	// OrdinalEpoch is OrdinalState.Epoch; 0: unknown. A replica of 0.3 would reject it in a check-in.
	OrdinalEpoch epoch.Epoch `json:"-"`
	// Lowering is the last one of Ordinal.
	Lowering Lowering `json:"lowering,omitzero"`
	// Listing is what the inventory said about a device at its grant. For the queue of devices it names
	// the inventory in force. It also remembers a name that no inventory has listed.
	// The rules of leases only preserve it.
	Listing string `json:"listing,omitempty"`
	// Queued is how many wait for the scope, parked ones too.
	Queued int `json:"queued,omitempty"`
	// DueAt is when the scope's waiters must be checked again although
	// nothing ends there; zero: never (I9).
	DueAt time.Time `json:"due_at"`
}

// LockFile is the identity of the file whose flock proves that the former
// process of a node is dead (DESIGN 3, Session 8).
type LockFile struct {
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

// SessionEnd says why a session row was ended.
type SessionEnd string

// The ends of a session.
const (
	SessionOpen     SessionEnd = ""
	SessionClosed   SessionEnd = "closed"   // by its own process, every gate closed: silent at once
	SessionReplaced SessionEnd = "replaced" // its node registered anew after its time had passed
	SessionRevoked  SessionEnd = "revoked"
)

// Session is the liveness record of one sidecar process.
type Session struct {
	ID         string        `json:"id"`
	Node       string        `json:"node"`
	Tenants    []string      `json:"tenants"`
	Nonce      string        `json:"nonce"` // new in every process
	BootID     string        `json:"boot_id"`
	LockFile   LockFile      `json:"lock_file"`
	TTL        time.Duration `json:"ttl"`
	LockDelay  time.Duration `json:"lock_delay"` // the longest that was sent to its sidecar, whose budget depends on it
	Registered time.Time     `json:"registered_at"`
	ExpiresAt  time.Time     `json:"expires_at"`
	SetVersion uint64        `json:"set_version"`
	Applied    SetVersion    `json:"applied"` // gates closed and connections cut up to here
	EndedAt    time.Time     `json:"ended_at"`
	End        SessionEnd    `json:"end"`
	// Grace is how long after their expiry its leases are ended only to grant their scopes.
	Grace time.Duration `json:"grace,omitempty"`
}

// Version is the present set version of s under generation g.
func (s Session) Version(g epoch.Generation) SetVersion {
	return SetVersion{Generation: g, Version: s.SetVersion}
}
