package story

import "time"

// SiteFaults lists the verbs that disturb two sites, or move what they own.
func SiteFaults() []Verb {
	return []Verb{
		CutLink{}, LoseMessages{}, DelayMessages{}, RepeatMessages{}, Carry{},
		KillSite{}, FreezeSite{}, StoreAway{},
		Handover{}, CancelHandover{}, NameStandby{}, LetGo{}, TakeOver{}, OpenDomain{},
	}
}

// Two authorities as sites. A domain is a pattern with its tenant, such as acme/environment:*.
type (
	// Join makes an authority a site of another one, which then owns every scope. Both need the option site.
	Join struct {
		Authority string
		To        string
		Handover  string // a domain that the other site hands over between its `sites add` and the join
	}
	// ExpectOwner fails the story unless this site alone has stored that it serves a domain.
	ExpectOwner struct {
		Domain string
		Is     string // empty: none
	}
	// WayBack waits until the faults are over. Then each domain inside a pattern must grant, go to the
	// other site, grant, come back, and grant again.
	WayBack struct{ Domain string }
)

// Faults of the messages that a site sends to the other one: its questions and its answers.
type (
	// CutLink loses all of them, and those that come back.
	CutLink struct {
		Authority string
		For       time.Duration
		OneWay    bool // those to this site still arrive
	}
	// LoseMessages loses every other one.
	LoseMessages struct {
		Authority string
		For       time.Duration
	}
	// DelayMessages holds back every other one. An answer that nobody waits for any more is read as a file.
	DelayMessages struct {
		Authority string
		For       time.Duration
		By        time.Duration
	}
	// RepeatMessages delivers each one a second time, as a file. The answer to such a question is read too.
	RepeatMessages struct {
		Authority string
		For       time.Duration
		After     time.Duration
	}
	// Carry takes a question to the other site as a file, and the answer back, also while the link is cut.
	Carry struct {
		Authority string
		Each      time.Duration // way
	}
)

// Faults of a whole site. Its nodes and their jobs continue.
type (
	// KillSite kills every replica, and starts new ones later.
	KillSite struct {
		Authority string
		For       time.Duration
	}
	// FreezeSite stops every replica.
	FreezeSite struct {
		Authority string
		For       time.Duration
	}
	// StoreAway fails every call of the database, while the replicas run on.
	StoreAway struct {
		Authority string
		For       time.Duration
	}
)

// What users decide about domains. Without an authority they try it at both sites.
type (
	// Handover begins to move a domain to the other site.
	Handover struct {
		Domain  string
		To      string // empty: the site that does not own it
		Offline bool   // also if that site does not answer
		Timeout time.Duration
	}
	// CancelHandover lets the owner grant again.
	CancelHandover struct{ Domain string }
	// NameStandby makes the other site the standby.
	NameStandby struct {
		Domain  string
		Offline bool
	}
	// LetGo asks the standby to let go.
	LetGo struct{ Domain string }
	// TakeOver takes the domains inside a pattern, as standby or as an owner without an answer. The person
	// does it only when the other site has not reached its database for a minute.
	TakeOver struct {
		Authority string
		Domain    string
		For       time.Duration // the person tries this long
		Crossing  bool          // also right after a take-over of the other site that this one has not heard of
	}
	// OpenDomain checks the provider, and opens all that a take-over has closed inside a pattern.
	OpenDomain struct{ Domain string }
)
