package lease

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// StoredOutcome is the outcome of an effect that no Resolution can change any more.
type StoredOutcome struct {
	Effect  effect.Effect
	Outcome effect.State // succeeded, failed or unknown
	By      string       // empty: the effect was closed, and nobody has given an outcome
	At      time.Time
	Seen    string // empty for the report of a node
}

// StoredOutcome returns false while the effect can still be resolved.
func (e Evidence) StoredOutcome() (StoredOutcome, bool) {
	switch o := e.Observation; {
	case e.Unresolved():
		return StoredOutcome{}, false
	case o != nil:
		return StoredOutcome{Effect: e.Effect, Outcome: o.Outcome, By: o.By, At: o.At, Seen: o.Seen}, true
	case e.Effect.State == effect.Reconciled:
		return StoredOutcome{Effect: e.Effect, Outcome: effect.Unknown}, true
	}
	return StoredOutcome{Effect: e.Effect, Outcome: e.Effect.State, By: "node " + e.Node, At: e.ReportedAt}, true
}

// Contradicts reports whether one of the two says succeeded and the other failed. Unknown contradicts nothing.
func (s StoredOutcome) Contradicts(said Resolution) bool {
	isKnown := func(o effect.State) bool { return o == effect.Succeeded || o == effect.Failed }
	return isKnown(s.Outcome) && isKnown(said.Outcome) && s.Outcome != said.Outcome
}

// String says who has stored what, and when.
func (s StoredOutcome) String() string {
	name := fmt.Sprintf("%s (effect %s)", s.Effect.Name(), s.Effect.ID)
	if s.By == "" {
		return name + " was closed without an outcome"
	}
	return DescribeDecision(s.By, fmt.Sprintf("recorded the outcome %s for %s", s.Outcome, name), s.At, s.Seen)
}

// The parts of a Detail that says why a request has stored nothing.
const (
	OpenAlready     = "the scope is open already"
	TextNotRecorded = ", so your text was not recorded"
)

// DescribeConflict returns the Detail of OutcomeConflict. stored says who has stored what. auditNote says
// whether the audit log has the refused outcome.
func DescribeConflict(said, stored, auditNote string) string {
	text := AppendSentence("your outcome "+said+" contradicts the stored one, and was refused", stored)
	text = AppendSentence(text, "that outcome stays, and a retry acts on it")
	text = AppendSentence(text, auditNote)
	return AppendSentence(text, "check the provider again, and stop the retry if you are right")
}

// AppendSentence joins two sentences. Neither has a full stop, and the second begins with a lower-case word.
func AppendSentence(text, next string) string {
	if text == "" {
		return next
	}
	return text + ". " + strings.ToUpper(next[:1]) + next[1:]
}

// DescribeDecision returns a sentence without its full stop. did is in the past tense, and text may be empty.
func DescribeDecision(actor, did string, at time.Time, text string) string {
	sentence := fmt.Sprintf("at %s, %s %s", timetext.Format(at.UTC()), actor, did)
	if text == "" {
		return sentence
	}
	return sentence + `: "` + text + `"`
}
