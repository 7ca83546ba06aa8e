package input

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of what a request may carry, in bytes.
const (
	MaxText   = lease.MaxName
	MaxReason = lease.MaxReason
)

// Scope reads a scope and names the field when it is wrong.
func Scope(field, text string) (scope.Scope, error) {
	s, err := scope.Parse(text)
	return s, ScopeError(field, text, err)
}

// ScopeError is what people are told of a text that is no scope, or no pattern of
// scopes; nil when err is.
func ScopeError(field, text string, err error) error {
	var invalid *scope.InvalidError
	if errors.As(err, &invalid) {
		return &Error{Field: field, Value: Clip(text), Problem: invalid.Field + " " + invalid.Allowed}
	}
	return err
}

// Text refuses a text that is empty, and what OptionalText refuses.
func Text(field, text string, limit int) error {
	if text == "" || len(text) > limit {
		return &Error{Field: field, Value: Clip(text), Problem: fmt.Sprintf("must be 1 to %d bytes", limit)}
	}
	return OptionalText(field, text, limit)
}

// OptionalText refuses a text that may be absent when it is too long, or when no
// terminal should be given it. Postgres takes neither NUL nor broken UTF-8: a
// command with one would be tried again for ever, and a question look like an
// outage. What people write reaches a store through here or a stricter rule only.
func OptionalText(field, text string, limit int) error {
	if len(text) > limit {
		return &Error{Field: field, Value: Clip(text), Problem: fmt.Sprintf("must be at most %d bytes", limit)}
	}
	if !utf8.ValidString(text) {
		return &Error{Field: field, Value: Clip(text), Problem: "must be UTF-8"}
	}
	hidden := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune(space, r) }
	if strings.ContainsFunc(text, hidden) {
		return &Error{Field: field, Value: Clip(text), Problem: "must not have control characters"}
	}
	return nil
}

// space is what a text of several lines may have, and a name may not.
const space = "\r\n\t"

// Name is Text for what people read in a line with other things.
func Name(field, text string) error {
	if strings.ContainsAny(text, space) {
		return &Error{Field: field, Value: Clip(text), Problem: "must be one line without tabs"}
	}
	if strings.ContainsFunc(text, lease.Misleading) {
		return &Error{Field: field, Value: Clip(text), Problem: "must not have characters that end a line or change its direction"}
	}
	return Text(field, text, MaxText)
}

// OptionalName is Name for a word that may be absent.
func OptionalName(field, text string) error {
	if text == "" {
		return nil
	}
	return Name(field, text)
}

// OneOf refuses what is none of the known words.
func OneOf[T ~string](field string, word T, known []T) error {
	if slices.Contains(known, word) {
		return nil
	}
	return &Error{Field: field, Value: Clip(string(word)), Problem: fmt.Sprintf("must be one of %v", known)}
}

// Filter is OneOf for a list, of which no word selects everything: with an
// unknown one it would be empty, as if there were nothing.
func Filter[T ~string](field string, word T, known []T) error {
	if word == "" {
		return nil
	}
	return OneOf(field, word, known)
}

// Node refuses what cannot be the name of a node.
func Node(name string) error {
	if identity.ValidName(name) {
		return nil
	}
	return &Error{Field: "node", Value: Clip(name), Problem: identity.NameRule}
}

// ULID refuses what is no ULID.
func ULID(field, text string) error {
	if _, err := ulid.ParseStrict(text); err != nil {
		return &Error{Field: field, Value: Clip(text), Problem: "must be a ULID"}
	}
	return nil
}

// Holder refuses a holder of an unknown kind, or without a valid name.
func Holder(h lease.Holder) error {
	if err := OneOf("holder.kind", h.Kind, lease.HolderKinds()); err != nil {
		return err
	}
	return Name("holder.id", h.ID)
}
