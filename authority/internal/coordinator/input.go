package coordinator

import (
	"crypto/sha256"
	"encoding/json"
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

// Limits of what a request may carry, in bytes or pieces.
const (
	MaxText     = lease.MaxName
	MaxReason   = lease.MaxReason
	MaxReceipts = 1024
	MaxKnown    = 20000
)

// parseScope reads a scope and names the field when it is wrong.
func parseScope(field, text string) (scope.Scope, error) {
	s, err := scope.Parse(text)
	return s, scopeError(field, text, err)
}

// scopeError is what people are told of a text that is no scope, or no pattern of
// scopes; nil when err is.
func scopeError(field, text string, err error) error {
	var invalid *scope.InvalidError
	if errors.As(err, &invalid) {
		return &InputError{Field: field, Value: clip(text), Problem: invalid.Field + " " + invalid.Allowed}
	}
	return err
}

// clip keeps a refused value short enough to be shown.
func clip(text string) string {
	if len(text) > MaxText {
		return text[:MaxText] + "..."
	}
	return text
}

func checkText(field, text string, limit int) error {
	if text == "" || len(text) > limit {
		return &InputError{Field: field, Value: clip(text), Problem: fmt.Sprintf("must be 1 to %d bytes", limit)}
	}
	return checkShort(field, text, limit)
}

// checkShort refuses a text that may be absent when it is too long, or when no
// terminal should be given it. Postgres takes neither NUL nor broken UTF-8: a
// command with one would be tried again for ever, and a question look like an
// outage. What people write reaches a store through here or a stricter rule only.
func checkShort(field, text string, limit int) error {
	if len(text) > limit {
		return &InputError{Field: field, Value: clip(text), Problem: fmt.Sprintf("must be at most %d bytes", limit)}
	}
	if !utf8.ValidString(text) {
		return &InputError{Field: field, Value: clip(text), Problem: "must be UTF-8"}
	}
	hidden := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune(space, r) }
	if strings.ContainsFunc(text, hidden) {
		return &InputError{Field: field, Value: clip(text), Problem: "must not have control characters"}
	}
	return nil
}

// space is what a text of several lines may have, and a name may not.
const space = "\r\n\t"

// checkName is checkText for what people read in a line with other things.
func checkName(field, text string) error {
	if strings.ContainsAny(text, space) {
		return &InputError{Field: field, Value: clip(text), Problem: "must be one line without tabs"}
	}
	if strings.ContainsFunc(text, lease.Misleading) {
		return &InputError{Field: field, Value: clip(text), Problem: "must not have characters that end a line or change its direction"}
	}
	return checkText(field, text, MaxText)
}

// checkWord is checkName for a word that may be absent.
func checkWord(field, text string) error {
	if text == "" {
		return nil
	}
	return checkName(field, text)
}

// checkOneOf refuses what is none of the known words.
func checkOneOf[T ~string](field string, word T, known []T) error {
	if slices.Contains(known, word) {
		return nil
	}
	return &InputError{Field: field, Value: clip(string(word)), Problem: fmt.Sprintf("must be one of %v", known)}
}

// checkFilter is checkOneOf for a list, of which no word selects everything: with an
// unknown one it would be empty, as if there were nothing.
func checkFilter[T ~string](field string, word T, known []T) error {
	if word == "" {
		return nil
	}
	return checkOneOf(field, word, known)
}

func checkNode(name string) error {
	if identity.ValidName(name) {
		return nil
	}
	return &InputError{Field: "node", Value: clip(name), Problem: identity.NameRule}
}

func checkULID(field, text string) error {
	if _, err := ulid.ParseStrict(text); err != nil {
		return &InputError{Field: field, Value: clip(text), Problem: "must be a ULID"}
	}
	return nil
}

func checkHolder(h lease.Holder) error {
	if err := checkOneOf("holder.kind", h.Kind, lease.HolderKinds()); err != nil {
		return err
	}
	return checkName("holder.id", h.ID)
}

// digest is the canonical digest of a request: what two requests with one
// command id must have in common. Nonces and fresh identifiers stay out of it.
func digest(verb string, request any) [sha256.Size]byte {
	text, err := json.Marshal(request)
	if err != nil { // requests are plain values
		text = []byte(err.Error())
	}
	return sha256.Sum256(append([]byte("forgeyard-command-v1\x00"+verb+"\x00"), text...))
}
