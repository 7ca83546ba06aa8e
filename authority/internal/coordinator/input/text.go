package input

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// Limits of what a request may carry, in bytes.
const (
	MaxText   = lease.MaxName
	MaxReason = lease.MaxReason
)

// ParseScope reads a scope and names the field when it is wrong.
func ParseScope(field, text string) (scope.Scope, error) {
	s, err := scope.Parse(text)
	return s, ScopeError(field, text, err)
}

// ScopeError converts the error of parsing a scope or a pattern into an *Error for the field. It
// returns nil when err is nil.
func ScopeError(field, text string, err error) error {
	if invalid, ok := errors.AsType[*scope.InvalidError](err); ok {
		return &Error{Field: field, Value: Clip(text), Problem: invalid.Field + " " + invalid.Allowed}
	}
	return err
}

// CheckText rejects an empty text, and what CheckOptionalText rejects.
func CheckText(field, text string, limit int) error {
	if text == "" {
		return &Error{Field: field, Problem: fmt.Sprintf("enter a text of at most %d bytes", limit)}
	}
	if len(text) > limit {
		return &Error{Field: field, Value: Clip(text), Problem: fmt.Sprintf("must be 1 to %d bytes", limit)}
	}
	return CheckOptionalText(field, text, limit)
}

// CheckOptionalText accepts an empty text. It rejects one that is too long, or unsafe to print on a
// terminal. Postgres accepts neither NUL nor invalid UTF-8: a command with one would be retried for
// ever, and a read would look like an outage. User input reaches a store only through here or a
// stricter rule.
func CheckOptionalText(field, text string, limit int) error {
	if len(text) > limit {
		return &Error{Field: field, Value: Clip(text), Problem: fmt.Sprintf("must be at most %d bytes", limit)}
	}
	if !utf8.ValidString(text) {
		return &Error{Field: field, Value: Clip(text), Problem: "must be UTF-8"}
	}
	hidden := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune(multilineSpace, r) }
	if strings.ContainsFunc(text, hidden) {
		return &Error{Field: field, Value: Clip(text), Problem: "must not have control characters"}
	}
	return nil
}

// multilineSpace is what a text of several lines may have, and a name may not.
const multilineSpace = "\r\n\t"

// CheckName is CheckText for a value that is printed on one line with others.
func CheckName(field, text string) error {
	if strings.ContainsAny(text, multilineSpace) {
		return &Error{Field: field, Value: Clip(text), Problem: "must be one line without tabs"}
	}
	if strings.ContainsFunc(text, lease.Misleading) {
		return &Error{Field: field, Value: Clip(text), Problem: "must not have characters that end a line or change its direction"}
	}
	return CheckText(field, text, MaxText)
}

// CheckOptionalName is CheckName for a value that may be empty.
func CheckOptionalName(field, text string) error {
	if text == "" {
		return nil
	}
	return CheckName(field, text)
}

// CheckOneOf rejects what is none of the known words.
func CheckOneOf[T ~string](field string, word T, known []T) error {
	if slices.Contains(known, word) {
		return nil
	}
	return &Error{Field: field, Value: Clip(string(word)), Problem: fmt.Sprintf("must be one of %v", known)}
}

// CheckFilter is CheckOneOf for the filter of a list, where an empty value selects everything. An
// unknown value would otherwise give an empty list, as if there were nothing.
func CheckFilter[T ~string](field string, word T, known []T) error {
	if word == "" {
		return nil
	}
	return CheckOneOf(field, word, known)
}

// CheckNode rejects what cannot be the name of a node.
func CheckNode(name string) error {
	if identity.ValidName(name) {
		return nil
	}
	return &Error{Field: "node", Value: Clip(name), Problem: identity.NameRule}
}

// CheckULID rejects what is no CheckULID.
func CheckULID(field, text string) error {
	if _, err := ulid.ParseStrict(text); err != nil {
		return &Error{Field: field, Value: Clip(text), Problem: "must be a ULID"}
	}
	return nil
}

// CheckHolder rejects a holder of an unknown kind, or without a valid name.
func CheckHolder(h lease.Holder) error {
	if err := CheckOneOf("holder.kind", h.Kind, lease.HolderKinds()); err != nil {
		return err
	}
	return CheckName("holder.id", h.ID)
}
