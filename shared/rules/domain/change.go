package domain

import (
	"fmt"
	"slices"
	"strings"
)

// Action says what happened, in the audit log and in metrics.
type Action string

const (
	SiteAdded         Action = "site-added"
	SiteJoined        Action = "site-joined"
	SiteRemoved       Action = "site-removed"
	CameBack          Action = "site-came-back"
	PutBack           Action = "site-put-back" // to a snapshot, as another site has noticed
	Made              Action = "domain-made"
	Confirmed         Action = "domain-confirmed"
	GivenUp           Action = "domain-unconfirmed"
	Gained            Action = "domain-gained"
	Lost              Action = "domain-lost"
	Tied              Action = "domain-tied"
	Defended          Action = "domain-defended" // against a claim from before its last move
	Opened            Action = "domain-opened"
	StandbyNamed      Action = "standby-named"
	StandbyDismissed  Action = "standby-dismissed" // at an operator's request
	StandbyLetGo      Action = "standby-let-go"
	HandoverBegun     Action = "handover-begun"
	HandoverCancelled Action = "handover-cancelled"
	HandedOver        Action = "handed-over"
	TakenOver         Action = "taken-over"
)

// Event is one thing that a rule did.
type Event struct {
	Action  Action
	Pattern Pattern // empty: it is about a site
	By      string  // an operator; empty: the site itself
	Detail  string
}

// Change is the result of a rule. If nothing has changed, there is nothing to store.
type Change struct {
	State   State
	Changed bool
	Events  []Event
}

// Reason is why a rule refuses, in a word that programs can match.
type Reason string

const (
	NoSites     Reason = "no-sites"
	UnknownSite Reason = "unknown-site"
	Strangers   Reason = "other-founder"
	OtherSite   Reason = "other-site"
	NotNow      Reason = "not-now" // the state of the domain does not allow it
	NotStandby  Reason = "not-standby"
	WasRestored Reason = "restored"
	StillUp     Reason = "site-is-up"
	ClockAhead  Reason = "clock-ahead"
	TooMany     Reason = "too-many"
	WrongKey    Reason = "wrong-key"
)

// RefusedError is the refusal of a rule. Nothing has changed.
type RefusedError struct {
	Reason Reason
	Detail string
	Site   string // with OtherSite: the owner
}

func (e *RefusedError) Error() string { return string(e.Reason) + ": " + e.Detail }

// Refuse returns a *RefusedError.
func Refuse(r Reason, format string, args ...any) error {
	return &RefusedError{Reason: r, Detail: fmt.Sprintf(format, args...)}
}

// stateEdit is a State while a rule changes it.
type stateEdit struct {
	State
	before State
	f      Facts
	events []Event
}

func (s State) beginEdit(f Facts) *stateEdit {
	e := &stateEdit{State: s, before: s, f: f}
	e.Rows, e.Peers = slices.Clone(s.Rows), slices.Clone(s.Peers)
	return e
}

func (e *stateEdit) toChange() Change {
	b := &e.before
	changed := e.Site != b.Site || e.Starts != b.Starts || !slices.Equal(e.Rows, b.Rows) || !slices.EqualFunc(e.Peers, b.Peers, Peer.equal)
	if changed {
		e.advanceHistory()
	}
	// What a site has heard is no part of its history, or two sites would keep each other writing.
	changed = changed || e.Unheard != b.Unheard || e.Missing != b.Missing || !slices.EqualFunc(e.Peers, b.Peers, Peer.equalHeard)
	if changed {
		e.Serial++
	}
	return Change{State: e.State, Changed: changed, Events: e.events}
}

func (e *stateEdit) addEvent(a Action, p Pattern, by, format string, args ...any) {
	e.events = append(e.events, Event{Action: a, Pattern: p, By: by, Detail: fmt.Sprintf(format, args...)})
}

// putRow stores a row whose claim is the same, so that its open request stays open.
func (e *stateEdit) putRow(r Row) {
	if i, ok := e.findRowIndex(r.Pattern); ok {
		e.Rows[i] = r
	} else {
		e.Rows = slices.Insert(e.Rows, i, r)
	}
}

// putRowWithNewNonce stores a row with another claim, and invalidates the open request about it (S6).
func (e *stateEdit) putRowWithNewNonce(r Row) {
	r.Nonce = e.f.Nonce
	r.Answered = ""
	r.Offered = false
	e.putRow(r)
}

func (e *stateEdit) putPeer(p Peer) {
	if i, ok := slices.BinarySearchFunc(e.Peers, p.Name, func(p Peer, name string) int { return strings.Compare(p.Name, name) }); ok {
		e.Peers[i] = p
	} else {
		e.Peers = slices.Insert(e.Peers, i, p)
	}
}
