package sitemodel

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const (
	maxSites   = 3
	maxDomains = 3
)

var (
	names = [maxSites]string{"east", "west", "north"}
	// Each pattern lies inside the one before it, and has one scope that the next one does not cover.
	patterns = [maxDomains]domain.Pattern{domain.Rest, "acme/*", "acme/environment:*"}
	scopes   = [maxDomains]string{"globex/custom:x", "acme/custom:x", "acme/environment:x"}
)

func siteOf(name string) uint8        { return uint8(slices.Index(names[:], name)) }
func domainOf(p domain.Pattern) uint8 { return uint8(slices.Index(patterns[:], p)) }

// The rules only compare nonces. So those of one row are numbered anew after each move.
const (
	open  = 1 // the nonce that the row has now
	stale = 2 // and above: earlier ones
	fresh = 255
)

func nonceText(n uint8) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(int(n))
}

func nonceOf(text string) uint8 {
	n, _ := strconv.Atoi(text)
	return uint8(n)
}

// table numbers values, so that a world is small. Number 0 is the zero value.
type table[T comparable] struct {
	numbers map[T]uint32
	values  []T
}

func newTable[T comparable]() *table[T] {
	var zero T
	return &table[T]{map[T]uint32{zero: 0}, []T{zero}}
}

func (t *table[T]) intern(v T) uint32 {
	n, ok := t.numbers[v]
	if !ok {
		n = uint32(len(t.values))
		t.numbers[v], t.values = n, append(t.values, v)
	}
	return n
}

// stored is a domain.State.
type stored struct {
	state    uint32
	answered [maxDomains + 1]answered // one more, because a struct without padding is hashed faster
}

// answered is domain.Row.Answered.
type answered struct {
	asker uint8
	letGo bool
	nonce uint8
}

// packedMessage is a domain.Message.
type packedMessage struct {
	message uint32
	nonces  [maxDomains + 1]uint8
}

type peer struct {
	name          string
	silence, told time.Duration
	heard         uint32
}

type state struct {
	site  string
	peers [maxSites - 1]peer
	rows  [maxDomains]uint32

	history uint32
	unheard domain.Names
}

type message struct {
	from, to       uint8
	answers        bool
	now            time.Time
	silence, knows time.Duration
	used           epoch.Generation
	entries        [maxDomains]uint32
	history, heard uint32
}

// view is what the real rules say about the scopes under one state.
type view struct {
	renews, hasRequests, hasUnheard bool
	scopes                          [maxDomains]scopeView
}

type scopeView struct {
	domain, owner                      uint8
	generation                         uint16
	involved, serves, grants, finishes bool
}

// tables turn the values of package domain into numbers and back. They drop what no rule about
// owners reads: serials, who decided and why, and what is closed after a take-over.
type tables struct {
	rows      *table[domain.Row]
	entries   *table[domain.Entry]
	states    *table[state]
	messages  *table[message]
	histories *historyTable
	views     []view // by the number of the state
	fetches   bool   // only a join and the way back after a take-over read whether a domain was fetched
}

func newTables(fetches bool) tables {
	return tables{
		newTable[domain.Row](), newTable[domain.Entry](), newTable[state](), newTable[message](),
		&historyTable{newTable[string](), []domain.History{nil}}, []view{{}}, fetches,
	}
}

func (t *tables) stripClaim(c domain.Claim) domain.Claim {
	tookOver := t.fetches && c.Last.Action == domain.TakenOver
	c.Unseen = 0
	c.UnseenKeys = false
	c.Last = domain.Move{Generation: c.Last.Generation}
	if tookOver {
		c.Last.Action = domain.TakenOver
	}
	return c
}

func (t *tables) packState(s domain.State) (out stored) {
	packed := state{site: s.Site, history: t.histories.intern(s.History), unheard: s.Unheard}
	for i, p := range s.Peers {
		packed.peers[i] = peer{p.Name, p.Silence, p.Told, t.histories.intern(p.Heard)}
	}
	for _, r := range s.Rows {
		d := domainOf(r.Pattern)
		if words := strings.Fields(r.Answered); len(words) > 0 {
			out.answered[d] = answered{siteOf(words[0]), words[1] == string(domain.LetGo), nonceOf(words[2])}
		}
		r.Claim = t.stripClaim(r.Claim)
		r.Nonce = nonceText(open)
		r.Answered = ""
		r.Pause.ID = ""
		r.Handover.Move = domain.Move{}
		r.Tied = 0
		r.Unfetched = r.Unfetched && t.fetches
		packed.rows[d] = t.rows.intern(r)
	}
	out.state = t.states.intern(packed)
	if int(out.state) == len(t.views) {
		t.views = append(t.views, viewOf(s))
	}
	return out
}

func (t *tables) unpackState(in stored) domain.State {
	if in.state == 0 {
		return domain.State{}
	}
	packed := t.states.values[in.state]
	s := domain.State{Site: packed.site, Founder: names[0], History: t.histories.values[packed.history], Unheard: packed.unheard}
	s.Serial = max(s.History.Serial(), 1)
	for _, p := range packed.peers {
		if p.name != "" {
			s.Peers = append(s.Peers, domain.Peer{Name: p.name, Silence: p.silence, Told: p.told, Heard: t.histories.values[p.heard]})
		}
	}
	for d, n := range packed.rows {
		r := t.rows.values[n]
		if a := in.answered[d]; a.nonce != 0 {
			request := domain.New
			if a.letGo {
				request = domain.LetGo
			}
			r.Answered = names[a.asker] + " " + string(request) + " " + nonceText(a.nonce)
		}
		if n != 0 {
			s.Rows = append(s.Rows, r)
		}
	}
	return s
}

func viewOf(s domain.State) view {
	f := lease.Facts{Domains: s.Index()}
	v := view{
		renews:      f.Domains.RenewsNot() == "",
		hasRequests: slices.ContainsFunc(s.PeerNames(), s.HasRequestFor),
		hasUnheard:  s.Unheard != "",
	}
	for i, sc := range scopes {
		r := f.Domains.Of(sc)
		v.scopes[i] = scopeView{
			domain:     domainOf(r.Pattern),
			owner:      siteOf(r.Site),
			generation: uint16(r.Generation),
			involved:   r.Involves(s.Site),
			serves:     r.Serves(s.Site),
			grants:     f.CheckSiteMayGrant(sc, false) == nil,
			finishes:   f.CheckSiteMayGrant(sc, true) == nil,
		}
	}
	return v
}

// row returns the row of a pattern, which is the zero Row if there is none.
func (t *tables) row(s stored, d uint8) *domain.Row {
	return &t.rows.values[t.states.values[s.state].rows[d]]
}

func (t *tables) packMessage(m domain.Message) (out packedMessage) {
	if m.From == "" {
		return out
	}
	packed := message{
		from:    siteOf(m.From),
		to:      siteOf(m.To),
		answers: m.Answers,
		now:     m.Now,
		silence: m.Silence,
		knows:   m.Knows,
		used:    m.Used,
	}
	packed.history, packed.heard = t.histories.intern(m.History), t.histories.intern(m.Heard)
	if m.Answers {
		packed.now = time.Time{} // only a question brings a clock that counts
	}
	for _, e := range m.Domains {
		d := domainOf(e.Pattern)
		out.nonces[d] = nonceOf(e.Nonce)
		e.Claim = t.stripClaim(e.Claim)
		e.Nonce = ""
		e.Waits = ""
		e.Unfetched = e.Unfetched && t.fetches
		packed.entries[d] = t.entries.intern(e)
	}
	out.message = t.messages.intern(packed)
	return out
}

func (t *tables) unpackMessage(l packedMessage) domain.Message {
	p := t.messages.values[l.message]
	m := domain.Message{
		From:    names[p.from],
		To:      names[p.to],
		Founder: names[0],
		Answers: p.answers,
		Now:     p.now,
		Silence: p.silence,
		Knows:   p.knows,
		Used:    p.used,
	}
	m.History, m.Heard = t.histories.values[p.history], t.histories.values[p.heard]
	for d, n := range p.entries {
		e := t.entries.values[n]
		if n != 0 {
			e.Nonce = nonceText(l.nonces[d])
			m.Domains = append(m.Domains, e)
		}
	}
	return m
}

// asker is the site whose nonces a message has.
func (t *tables) asker(l packedMessage) uint8 {
	m := &t.messages.values[l.message]
	if m.answers {
		return m.to
	}
	return m.from
}
