package dashboard

import (
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
)

// fieldLabels has what the pages call a field, by its name in a form or in the API.
var fieldLabels = map[string]string{
	"on": "scope", "s": "scope", "scope": "scope", "scopes": "scopes", "domain": "scopes", "tenant": "tenant",
	"from": "From", "until": "Until", "expires_at": "the end", "for": "For how long", "since": "Since", "down_since": "Down since", "at": "time",
	"why": "the reason", "reason": "the reason", "without_reason": "the reason", "seen": "what you checked",
	"owner": "For whom", "units": "units", "cause": "cause", "priority": "priority", "timeout": "timeout", "outcome": "outcome",
	"holder": "holder", "name": "name", "node": "node", "epoch": "epoch", "reservation": "reservation", "id": "id", "attempt": "attempt",
	"q": "search", "labels": "labels", "operation": "operation", "state": "state", "period": "period", "as": "format",
}

// describeError returns the text of err for a page. A wrong field has its label. One without a label
// stays unnamed, so that no internal name can appear.
func describeError(err error) string {
	wrong, ok := errors.AsType[*input.Error](err)
	if !ok {
		return err.Error()
	}
	label, hasLabel := fieldLabels[wrong.FieldName()]
	switch {
	case hasLabel && wrong.Value == "":
		return label + " is missing: " + wrong.Problem
	case hasLabel:
		return label + " " + wrong.WithoutField()
	case wrong.Value == "":
		return wrong.Problem
	}
	return "the value " + wrong.WithoutField()
}
