package effect

import "net/http"

// Sent says how far an attempt got before it ended.
type Sent string

// The stages of an attempt.
const (
	NotSent  Sent = "not-sent" // no byte of the request was written
	Partly   Sent = "partly"   // at least one byte was written, no complete status line came back
	Answered Sent = "answered" // a status line came back
)

// Attempt is what was observed of one single send.
type Attempt struct {
	Sent   Sent
	Status int    // Answered: the provider's
	Done   bool   // Answered: by its status the operation was done, though others with that status may not be
	Turned bool   // Answered: by the provider's documents this status says that the request was not begun
	Cause  string // human-readable: "timeout", "connection reset", "cut"; with a Verdict, its reason

	Verdict Verdict // Answered: what the provider's documents say of this response; empty: the status decides
}

// TurnedAway reports whether the provider refused the request before it processed
// it, so that the same request may be executed later. By their definitions these
// statuses ask the client to send the request again: later (RFC 6585 section 4, RFC 8470
// section 5.2), with credentials, or to another address (RFC 9110 sections 15.4 and 15.5).
func (a Attempt) TurnedAway() bool {
	switch {
	case a.Sent != Answered:
		return false
	case a.Verdict != "":
		return a.Verdict == VerdictNotBegun
	case a.Done:
		return false
	}
	switch a.Status {
	case http.StatusTooManyRequests, http.StatusTooEarly, http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusMisdirectedRequest,
		http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		return true
	}
	return a.Turned
}

// Outcome judges an attempt (source: the outcome rules for HTTP providers; RFC
// 9110 section 9.2.2). It never guesses: what was written and got no response is
// Unknown, and so is a response that does not say whether the work was done.
func Outcome(a Attempt) (State, string) {
	switch a.Sent {
	case NotSent:
		return Failed, "not-sent: " + a.Cause
	case Partly:
		return Unknown, noResponsePrefix + a.Cause
	case Answered:
		switch {
		case a.Verdict != "":
			return a.Verdict.toStateAndReason(a.Cause)
		case a.Done:
			return Succeeded, ""
		case a.Turned || a.Status == http.StatusTooManyRequests:
			return Failed, notBegunReason
		}
		return outcomeOfHTTPStatus(a.Status)
	}
	return Unknown, noResponsePrefix + a.Cause
}

// Outcome is what the outcome of the latest attempt makes of the effect. Where
// it retried one that is Unknown, only success counts for both: a refusal may
// be the provider's response to what the earlier one had done.
func (e Effect) Outcome(latest State, reason string) (State, string) {
	if e.Repeats == 0 || latest == Succeeded {
		return latest, reason
	}
	return Unknown, "an earlier attempt may have been done; the latest: " + reason
}

// outcomeOfHTTPStatus reads a status as RFC 9110 section 15 defines it. A 4xx says that the
// request was not fulfilled, and so do 501 (the server does not know the method) and
// 505. Every other 5xx can come after the work was done.
func outcomeOfHTTPStatus(status int) (State, string) {
	switch {
	case status == http.StatusAccepted:
		return Unknown, "accepted: the provider goes on with it; inspect before anything else"
	case status >= 200 && status < 300:
		return Succeeded, ""
	case status == http.StatusSeeOther: // to the result of the work (RFC 9110 section 15.4.4)
		return Succeeded, ""
	case status == http.StatusFound: // to a result, by old custom, or to where the request belongs
		return Unknown, "redirected by a status that does not say whether the provider acted"
	case status >= 300 && status < 400:
		return Failed, "redirected: not followed"
	case status == http.StatusRequestTimeout:
		// By the book the request never arrived as a whole. Services send it as well
		// when their own work took too long, for example Azure Cosmos DB:
		// https://learn.microsoft.com/rest/api/cosmos-db/http-status-codes-for-cosmosdb
		return Unknown, "the provider does not say whether it acted"
	case status >= 400 && status < 500:
		return Failed, "refused by the provider"
	case status == http.StatusNotImplemented || status == http.StatusHTTPVersionNotSupported:
		return Failed, "not supported by the provider"
	default:
		return Unknown, "the provider failed while it worked on the request"
	}
}
