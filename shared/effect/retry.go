package effect

import (
	"net/http"
	"time"
)

// Terms are what a provider guarantees for one operation.
type Terms struct {
	Safety      Safety
	KeyLifetime time.Duration // of a provider-idempotent one: how long the provider knows a token; 0: nobody says
	Window      time.Duration // longest time from the end of an attempt until a probe sees what it did, the provider's own work included
}

// Sight is the result of a probe, a declared read at the provider.
type Sight string

// The results of a probe. Unclear is every response that the probe's rules do not name.
const (
	NotProbed Sight = ""
	Applied   Sight = "applied" // there, with the digest or version of this very request
	Absent    Sight = "absent"  // the provider is as it was before
	Differs   Sight = "differs" // there is something else
	Unclear   Sight = "unclear"
)

// Probe is one read at the provider that checks whether an effect happened.
type Probe struct {
	Seen  Sight
	Asked time.Time // when the probe began, not when its response came
}

// Next is what may follow when an effect is retried.
type Next string

// The next steps, from "send it" to "do not touch it".
const (
	Anew    Next = "anew"    // it did nothing: its key is free, a new effect may begin
	Repeat  Next = "repeat"  // the same request may be sent again, with the same token
	Inspect Next = "inspect" // probe the provider first
	Ask     Next = "ask"     // an operator decides
	Wait    Next = "wait"    // an attempt is in progress
	Stands  Next = "stands"  // its outcome is final, and is returned
)

// Ruling says whether an effect may be attempted again.
type Ruling struct {
	Next   Next
	Settle State // Succeeded or Failed: what the probe proves of an Unknown effect; else empty
	Why    string
}

// Again decides whether an effect may be attempted again at now. The ruling is for a caller
// that retries its request. It sends nothing by itself (I7).
//
// Ages are differences of wall-clock times. One that is negative, since a clock
// was set back, proves nothing: the key counts as too old, the probe as too early.
func Again(e Effect, t Terms, p Probe, now time.Time) Ruling {
	switch e.State {
	case Planned, Started:
		return Ruling{Next: Wait, Why: "an attempt is in progress"}
	case Succeeded:
		return Ruling{Next: Stands, Why: "it was done"}
	case Failed:
		if e.Status == 0 {
			return Ruling{Next: Anew, Why: "it never began"}
		}
		return Ruling{Next: Stands, Why: "the provider refused it"}
	case Reconciled:
		if e.Observed == Failed {
			return Ruling{Next: Anew, Why: "a check has shown that it did not happen"}
		}
		return Ruling{Next: Stands, Why: "a check has shown that it happened"}
	case Unknown:
		return ruleOnUnknownEffect(e, t, p, now)
	}
	return Ruling{Next: Ask, Why: "this version does not know the state " + string(e.State)}
}

// ruleOnUnknownEffect takes proof first, then what the class allows without any.
func ruleOnUnknownEffect(e Effect, t Terms, p Probe, now time.Time) Ruling {
	class := t.At(now.Sub(e.StartedAt))
	if class != Idempotent && class != ProviderIdempotent && class != InspectBeforeRetry {
		return Ruling{Next: Ask, Why: "the operation is manual-only: a probe informs an operator, and settles nothing"}
	}
	switch p.Seen {
	case Applied:
		return Ruling{Next: Stands, Settle: Succeeded, Why: "the provider has what this request asked for"}
	case Absent:
		if e.Status == http.StatusAccepted {
			break // it goes on for as long as it takes
		}
		if after := p.Asked.Sub(e.SettledAt); after >= 0 && after >= t.Window {
			return Ruling{Next: Anew, Settle: Failed, Why: "the provider shows nothing of it, although it would by this time"}
		}
	case Differs:
		if class != ProviderIdempotent { // which finds out by itself
			return Ruling{Next: Ask, Why: "the provider has something else, and a retry might undo a later change"}
		}
	}
	return rulingWithoutProof(class, t)
}

func rulingWithoutProof(class Safety, t Terms) Ruling {
	switch {
	case class == Idempotent:
		return Ruling{Next: Repeat, Why: "a retry has no further effect"}
	case class == ProviderIdempotent:
		return Ruling{Next: Repeat, Why: "the provider recognises the token"}
	case t.Safety == ProviderIdempotent:
		return Ruling{Next: Inspect, Why: "the provider may have forgotten the token"}
	}
	return Ruling{Next: Inspect, Why: "a retry could have the effect twice"}
}

// keyMargin is the part of a key's lifetime, one in so many, that is not used:
// a retry must arrive in time, not only leave in time.
const keyMargin = 10

// At is the class of an operation whose first attempt started that long ago:
// past the lifetime of its key a provider cannot recognise a retry.
func (t Terms) At(age time.Duration) Safety {
	if t.Safety == ProviderIdempotent && (age < 0 || age >= t.KeyLifetime-t.KeyLifetime/keyMargin) {
		return InspectBeforeRetry
	}
	return t.Safety
}
