package input

import (
	"errors"
	"fmt"
	"strings"
)

// Error says which field of a request is wrong. Field is its name in the API: a form or a command
// prints its own label before WithoutField.
type Error struct {
	Field   string
	Value   string
	Problem string
}

// Error implements error.
func (e *Error) Error() string { return e.Field + " " + e.WithoutField() }

// FieldName returns Field without the list that it is in: scope for scopes[3].scope.
func (e *Error) FieldName() string {
	if _, name, isInList := strings.Cut(e.Field, "]."); isInList {
		return name
	}
	return e.Field
}

// WithoutField returns the value and its problem.
func (e *Error) WithoutField() string { return fmt.Sprintf("%q: %s", e.Value, e.Problem) }

// Clip keeps a refused value short enough to be shown.
func Clip(text string) string {
	if len(text) > MaxText {
		return text[:MaxText] + "..."
	}
	return text
}

// IsError reports whether err is the caller's fault: malformed.
func IsError(err error) bool {
	var input *Error
	return errors.As(err, &input)
}
