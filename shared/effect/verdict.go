package effect

import "cmp"

// Verdict is what the documents of a provider say about one of its responses. It takes precedence
// over the general meaning of the status.
type Verdict string

const (
	VerdictDone     Verdict = "done"
	VerdictNotBegun Verdict = "not-begun" // the provider did not execute the request, so its key is free
	VerdictFailed   Verdict = "failed"    // the provider executed the request and rejected it, whole or in part
	VerdictUnknown  Verdict = "unknown"
)

func Verdicts() []Verdict {
	return []Verdict{VerdictDone, VerdictNotBegun, VerdictFailed, VerdictUnknown}
}

const notBegunReason = "turned away by the provider before it began"

// toStateAndReason returns the state and the reason of an effect. why can be empty.
func (v Verdict) toStateAndReason(why string) (State, string) {
	switch v {
	case VerdictDone:
		return Succeeded, ""
	case VerdictNotBegun:
		if why != "" {
			return Failed, notBegunReason + ": " + why
		}
		return Failed, notBegunReason
	case VerdictFailed:
		return Failed, cmp.Or(why, "refused by the provider")
	default:
		return Unknown, cmp.Or(why, "the provider does not say whether it acted")
	}
}
