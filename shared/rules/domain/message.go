package domain

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// RequestKind is the kind of request about one domain.
type RequestKind string

const (
	NoRequest RequestKind = ""       // raises and confirms nothing
	New       RequestKind = "new"    // asks who owns the domain, and for a new generation
	LetGo     RequestKind = "let-go" // the same, and the site that is asked is no standby afterwards
)

// Message is a request or a response. It lists every domain that its sender knows, because the
// receiver must not take a part of a domain for the whole.
type Message struct {
	From    string    `json:"from"`
	To      string    `json:"to"`
	Founder string    `json:"founder"`
	Answers bool      `json:"answers,omitempty"` // it is a response
	Now     time.Time `json:"now"`

	Silence time.Duration `json:"silence"` // of the sender
	Knows   time.Duration `json:"knows"`   // the silence of the receiver, as the sender has stored it

	History History `json:"history,omitempty"` // of the sender (S14)
	Heard   History `json:"heard,omitempty"`   // that of the receiver, as the sender has stored it

	Used epoch.Generation `json:"used,omitempty"` // in a Greeting: the sender has granted up to this one

	Domains []Entry `json:"domains"`
}

// Entry is one domain in a message.
type Entry struct {
	Claim
	Serves    bool `json:"serves,omitempty"`    // the sender does
	Restored  bool `json:"restored,omitempty"`  // the sender was, and has had no response from the receiver since
	Unfetched bool `json:"unfetched,omitempty"` // the sender has handed it over, and nobody has granted since

	Tied epoch.Generation `json:"tied,omitempty"` // Row.Tied, so that both sites alarm

	Request RequestKind `json:"wish,omitempty"`  // in a request
	Nonce   string      `json:"nonce,omitempty"` // of a message with a Request, and of the response to it
	Waits   string      `json:"waits,omitempty"` // why a Request has no response yet
}

// Ask returns the request for another site. Asking stores nothing. With all, it also asks anew for
// the domains of that site, because one of them may have been handed over: a request in a file has
// no second try.
func (s State) Ask(f Facts, to string, all bool) (Message, error) {
	if err := s.checkKnownPeer(to); err != nil {
		return Message{}, err
	}
	m := s.buildMessage(f, to)
	for i, r := range s.Rows {
		if w := s.requestKindFor(r, to, all); w != NoRequest {
			m.Domains[i].Request, m.Domains[i].Nonce = w, r.Nonce
		}
	}
	return m, nil
}

// HasRequestFor reports whether the site has a request for another one, beyond exchanging claims.
func (s State) HasRequestFor(to string) bool {
	return slices.ContainsFunc(s.Rows, func(r Row) bool { return s.requestKindFor(r, to, false) != NoRequest })
}

func (s State) requestKindFor(r Row, to string, all bool) RequestKind {
	partner := r.Partner(s.Site) == to
	switch {
	case r.Restored.Has(to), partner && (r.Unconfirmed || r.Offered || (all && r.Site == to)):
		return New
	case partner && r.Serves(s.Site) && (r.LetGo || (r.Handover.To != "" && r.Handover.To != to)):
		return LetGo
	}
	return NoRequest
}

func (s State) buildMessage(f Facts, to string) Message {
	p, _ := s.Peer(to)
	m := Message{From: s.Site, To: to, Founder: s.Founder, Now: f.Now, Silence: max(f.Silence, p.Told), Knows: p.Silence, History: s.History, Heard: p.Heard}
	for _, r := range s.Rows {
		m.Domains = append(m.Domains, Entry{Claim: r.Claim, Serves: r.Serves(s.Site), Restored: r.Restored.Has(to), Unfetched: r.Unfetched, Tied: r.Tied})
	}
	return m
}

func (s State) checkKnownPeer(site string) error {
	if !s.InUse() {
		return Refuse(NoSites, "this authority has no other site; begin with `forgeyard sites add`")
	}
	if site == s.Site {
		return Refuse(UnknownSite, "%s is this site itself; the others are %v", site, s.PeerNames())
	}
	if _, ok := s.Peer(site); !ok {
		return Refuse(UnknownSite, "site %s does not know a site %.64q; it knows %v", s.Site, site, s.PeerNames())
	}
	return nil
}

// checkMessage fails for a message that is not for this site, or that no site can have sent.
func (s State) checkMessage(m Message, answer bool) error {
	if err := s.checkKnownPeer(m.From); err != nil {
		return err
	}
	switch {
	case m.To != s.Site:
		return Refuse(UnknownSite, "the message is for site %.64q, and this is %s", m.To, s.Site)
	case m.Answers && !answer:
		return Refuse(NotNow, "the message is an answer, and a question was expected")
	case !m.Answers && answer:
		return Refuse(NotNow, "the message is a question, and an answer was expected")
	case m.Founder != s.Founder:
		return Refuse(Strangers, "%s belongs to the sites of %.64s, and %s to those of %s; one of them must use `forgeyard sites join`", m.From, m.Founder, s.Site, s.Founder)
	}
	return m.validateDomains()
}

func (m Message) validateDomains() error {
	for _, d := range m.Domains {
		if p, err := ParsePattern(string(d.Pattern)); err != nil || p != d.Pattern || CheckName(d.Site) != nil || d.Site == d.Standby {
			return Refuse(NotNow, "the message has a malformed domain %.200q of site %.64q", d.Pattern, d.Site)
		}
	}
	return nil
}
