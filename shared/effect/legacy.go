package effect

import "strings"

// noResponsePrefix begins the reason of a write that was sent and got no response.
// Data 0.4: its effects have the cause only in these words.
const noResponsePrefix = "no response: "

// guessLegacyCause reads the cause from the texts of an effect that has no UnknownCause.
// Data 0.4: it has stored no cause, and its sidecars send none.
func (e Effect) guessLegacyCause() UnknownCause {
	verb, _, _ := strings.Cut(e.Operation, " ")
	switch {
	case e.Status != 0:
		return CauseOther
	case strings.HasPrefix(e.Reason, noResponsePrefix):
		return CauseNoResponse
	case verb == ConnectOperation:
		return CauseConnection
	}
	return CauseOther
}
