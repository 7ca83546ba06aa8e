package effect

import "strings"

// noResponsePrefix begins the reason of a write that was sent and got no response. Do not reword it: releases
// before 0.5 read it.
const noResponsePrefix = "no response: "

// guessLegacyCause reads the cause from the texts of an effect that a release before 0.5 has recorded, passed on
// or stored.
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
