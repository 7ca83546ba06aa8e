package domain

import (
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Claim is what sites tell each other about a domain.
type Claim struct {
	Pattern Pattern `json:"pattern"`
	Site    string  `json:"site"`              // that owns it
	Standby string  `json:"standby,omitempty"` // the one other site that may take it over
	// Generation is the high part of the epochs that are granted in the domain. It is 0 while a site
	// has heard no more of the domain than its pattern.
	Generation epoch.Generation `json:"generation"`
	// Lead is by how many generations the domain runs ahead of the clock, since a clock was ahead (S13).
	Lead epoch.Generation `json:"lead,omitempty"`
	// Unseen is the generation of a takeover after which nobody has opened the domain. Scopes with a
	// lower one are closed (S10).
	Unseen     epoch.Generation `json:"unseen,omitempty"`
	UnseenKeys bool             `json:"unseen_keys,omitempty"` // likewise the idempotency keys of its tenants
	Last       Move             `json:"last,omitzero"`
}

// Move is a decision of an operator about the owner of a domain.
type Move struct {
	Action    Action    `json:"action"`
	By        string    `json:"by"`
	Why       string    `json:"why"`
	At        time.Time `json:"at"`
	DownSince time.Time `json:"down_since,omitzero"` // of a takeover: what the operator said of the other site

	// Generation is the one that the move has written. It orders moves. Data 0.2: it is 0.
	Generation epoch.Generation `json:"generation,omitempty"`
}

// precedes reports whether m is known to be older than o. The zero Move is that of a domain that never moved.
func (m Move) precedes(o Move) bool {
	return (m == Move{} && o != Move{}) || (m.Generation != 0 && m.Generation < o.Generation)
}

// equal ignores the generation. Data 0.2: its copy of a move has none.
func (m Move) equal(o Move) bool {
	m.Generation = o.Generation
	return m == o
}

// Exit says how far a site has ended its leases in a domain in which it may not renew them.
type Exit string

// The steps. Only the domain of another site comes to ExitDone.
const (
	NoExit       Exit = ""
	ExitDue      Exit = "due"      // some may be live, so the site renews no session
	ExitDraining Exit = "draining" // all were ended early
	ExitDone     Exit = "done"     // none is left
)

// Row is what one site knows of a domain.
type Row struct {
	Claim

	// Nonce is that of the open request: only a response with it counts (S6).
	Nonce string `json:"nonce"`
	// Answered names the request that got the last response. Its retry gets the same one.
	Answered string `json:"answered,omitempty"`
	Offered  bool   `json:"offered,omitempty"` // the other site says that the domain is this one's

	Unconfirmed bool  `json:"unconfirmed,omitempty"` // the standby has not answered since the site came back (S3)
	Restored    Names `json:"restored,omitempty"`    // sites that have not answered since a data loss (S9)
	Blind       bool  `json:"blind,omitempty"`       // nothing shows what was lost: the owner waits for all of them
	Exit        Exit  `json:"exit,omitempty"`
	Pause       Pause `json:"pause,omitzero"`

	Tied epoch.Generation `json:"tied,omitempty"` // the last one with which two sites owned it (S12)

	Handover  Handover `json:"handover,omitzero"`
	TimedOut  Handover `json:"timed_out,omitzero"`  // the last handover, if it has cancelled itself
	LetGo     bool     `json:"let_go,omitempty"`    // an operator wants the standby let go (S11)
	Unfetched bool     `json:"unfetched,omitempty"` // it was handed over, and the new owner does not grant yet
}

// Names are names of sites with spaces between them, so that rows can be compared.
type Names string

func joinNames(sites []string) Names { return Names(strings.Join(sites, " ")) }

// List returns the names.
func (n Names) List() []string { return strings.Fields(string(n)) }

// Has reports whether the site is one of them.
func (n Names) Has(site string) bool { return n != "" && slices.Contains(n.List(), site) }

func (n Names) without(site string) Names {
	return joinNames(slices.DeleteFunc(n.List(), func(s string) bool { return s == site }))
}

// Pause is the time after a takeover in which holders of the other site may still act (S8). A
// replica waits it out by its own clock, and then removes it.
type Pause struct {
	ID  string        `json:"id"`
	For time.Duration `json:"for"`
}

// Handover is one that is under way (S7).
type Handover struct {
	To     string `json:"to"`
	Move   Move   `json:"move"`
	Sealed bool   `json:"sealed,omitempty"` // nothing at all is granted, so that the last check stays true

	IgnorePolicies bool `json:"ignore_policies,omitempty"` // those of the two sites need not agree

	Timeout time.Duration `json:"timeout,omitempty"` // from Move.At until it cancels itself; 0: it never does
}

// Deadline returns when a handover with a timeout cancels itself.
func (h Handover) Deadline() time.Time { return h.Move.At.Add(h.Timeout) }

// Awaits lists the sites without whose response the owner neither grants nor renews (S3).
func (r Row) Awaits() []string {
	var sites []string
	if r.Blind {
		sites = r.Restored.List()
	}
	if r.Unconfirmed && !slices.Contains(sites, r.Standby) {
		sites = append(sites, r.Standby)
	}
	return sites
}

// Serves reports whether the site owns the domain and knows that it does.
func (r Row) Serves(site string) bool { return r.Site == site && !r.Unconfirmed && !r.Blind }

// Partner is the other site of the domain, as site sees it: the standby of its own domain, or else the owner.
func (r Row) Partner(site string) string {
	if r.Site == site {
		return r.Standby
	}
	return r.Site
}

// Involves reports whether the site is the owner or the standby.
func (c Claim) Involves(site string) bool { return c.Site == site || c.Standby == site }

// Draining reports whether the owner lets holders finish before a handover.
func (r Row) Draining() bool { return r.Handover.To != "" && r.Handover.To == r.Standby }

// isOwnedWithoutStandby reports whether the site owns the domain without a standby.
func (r Row) isOwnedWithoutStandby(site string) bool { return r.Site == site && r.Standby == "" }

// withExitDue returns r with its leases to be ended, unless that has begun.
func (r Row) withExitDue() Row {
	if r.Exit == NoExit {
		r.Exit = ExitDue
	}
	return r
}

// withExitCleared returns r as that of a domain whose leases are renewed. Ending them is not stopped halfway.
func (r Row) withExitCleared() Row {
	if r.Exit != ExitDue {
		r.Exit = NoExit
	}
	return r
}

func (r Row) afterResponseFrom(site string) Row {
	r.Restored = r.Restored.without(site)
	r.Blind = r.Blind && r.Restored != ""
	return r
}
