package domain

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// Limits of one site.
const (
	MaxDomains = 1000
	MaxSites   = 16 // beside itself
)

// State is what a site stores about sites and domains. An authority with the zero State owns every
// scope. No method changes a State in place.
type State struct {
	Site    string `json:"site"`
	Founder string `json:"founder"` // the site that the others have joined
	Serial  uint64 `json:"serial"`  // counts the changes
	Starts  uint64 `json:"starts"`  // counts how often the site came back (S4)

	// Generation and DataLossAt are those of the authority when the site came back last. With others it
	// has to come back again.
	Generation epoch.Generation `json:"generation"`
	DataLossAt time.Time        `json:"cut_at"`
	// Resumed is the Serial from which the site went on after that data loss.
	Resumed uint64 `json:"resumed,omitempty"`

	// History is what other sites record of this one, and tell back (S14).
	History History `json:"history,omitempty"`
	// Unheard are the sites that have not responded since the site came back. It grants nothing yet.
	Unheard Names `json:"unheard,omitempty"`
	// Missing is the Serial of a change that another site has heard of and this State lacks, until
	// the site has come back after that data loss.
	Missing uint64 `json:"missing,omitempty"`

	Peers []Peer `json:"peers"`   // by name
	Rows  []Row  `json:"domains"` // by pattern; none is ever deleted
}

// Peer is another site.
type Peer struct {
	Name    string `json:"name"`
	Address string `json:"address"` // of its listener for operators
	Credentials

	// Silence is the longest that one of its holders can act after its last heartbeat. Told is what it
	// has stored of this site. Neither falls (S8).
	Silence time.Duration `json:"silence"`
	Told    time.Duration `json:"told"`

	Heard History `json:"heard,omitempty"` // the newest one of that site (S14)
}

// Credentials are how a site is recognised. The rules only store them.
type Credentials struct {
	Keys  []string `json:"keys"`            // public, in base64; the first one signs
	Trust string   `json:"trust,omitempty"` // PEM: the CA of its listener
}

func (p Peer) equalHeard(o Peer) bool { return slices.Equal(p.Heard, o.Heard) }

// equal compares all but Heard.
func (p Peer) equal(o Peer) bool {
	return p.Name == o.Name && p.Address == o.Address && p.Silence == o.Silence && p.Told == o.Told && p.Trust == o.Trust && slices.Equal(p.Keys, o.Keys)
}

// Facts are what the store says beside the State.
type Facts struct {
	Now        time.Time
	Nonce      string           // never used before
	Generation epoch.Generation // of the authority
	DataLossAt time.Time        // of its last data loss
	Pausing    bool             // holders that the store forgot in a data loss may still act
	Silence    time.Duration    // the longest that a holder of this site can act after its last heartbeat
}

// InUse reports whether the authority is one of several sites.
func (s State) InUse() bool { return s.Site != "" }

// Peer finds another site.
func (s State) Peer(name string) (Peer, bool) {
	i := slices.IndexFunc(s.Peers, func(p Peer) bool { return p.Name == name })
	if i < 0 {
		return Peer{}, false
	}
	return s.Peers[i], true
}

// PeerNames lists the other sites.
func (s State) PeerNames() []string {
	var names []string
	for _, p := range s.Peers {
		names = append(names, p.Name)
	}
	return names
}

// SharedWith counts the domains of which this site and another one are owner and standby.
func (s State) SharedWith(site string) (n int) {
	for _, r := range s.Rows {
		if r.Involves(site) && r.Involves(s.Site) {
			n++
		}
	}
	return n
}

// Row finds the row with exactly this pattern.
func (s State) Row(p Pattern) (Row, bool) {
	if i, ok := s.findRowIndex(p); ok {
		return s.Rows[i], true
	}
	return Row{}, false
}

func (s State) findRowIndex(p Pattern) (int, bool) {
	return slices.BinarySearchFunc(s.Rows, p, func(r Row, p Pattern) int { return cmp.Compare(r.Pattern, p) })
}

// Covering returns the most exact row that contains p (S1).
func (s State) Covering(p Pattern) Row {
	var best Row
	for _, r := range s.Rows {
		if r.Pattern.Contains(p) && (best.Pattern == "" || best.Pattern.Contains(r.Pattern)) {
			best = r
		}
	}
	return best
}
