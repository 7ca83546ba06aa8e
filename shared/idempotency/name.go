package idempotency

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of the parts of a Name, in characters.
const (
	MaxOperation = 64
	MaxSubject   = 255
	MaxKey       = 255
)

// Name is what a record is found by. Two names that differ in any part are two
// records (FC-68).
type Name struct {
	Tenant    string `json:"tenant"`
	Operation string `json:"operation"` // what is done: deploy, release.publish
	Subject   string `json:"subject"`   // what it is done to, as its caller spells it; a scope's text is a good one
	Key       string `json:"key"`       // the caller's, as ParseKey returns it
}

// ID is the SHA-256 of the canonical encoding of a Name; the key in stores.
type ID [sha256.Size]byte

// IDFromBytes returns the ID that a message carries. It reports false if b does not have the length of an ID.
func IDFromBytes(b []byte) (ID, bool) {
	if len(b) != sha256.Size {
		return ID{}, false
	}
	return ID(b), true
}

// InvalidError says which part of a request is wrong and what is allowed.
type InvalidError struct {
	Field   string
	Value   string
	Allowed string
}

// maxValueInError bounds how much of a refused value an error repeats, in bytes.
const maxValueInError = 300

func (e *InvalidError) Error() string {
	value := e.Value
	if len(value) > maxValueInError {
		value = value[:maxValueInError] + "..."
	}
	return fmt.Sprintf("%s %q: %s", e.Field, value, e.Allowed)
}

// Check fails with *InvalidError, or *scope.InvalidError for the tenant.
func (n Name) Check() error {
	if err := scope.CheckTenant(n.Tenant); err != nil {
		return err
	}
	if !isValidOperation(n.Operation) {
		return &InvalidError{Field: "operation", Value: n.Operation, Allowed: "must be 1 to 64 of a-z, 0-9 and ._-, starting with a letter"}
	}
	if !isPrintable(n.Subject, MaxSubject) {
		return &InvalidError{Field: "subject", Value: n.Subject, Allowed: "must be 1 to 255 characters of UTF-8, none of them a control character"}
	}
	return CheckKey("idempotency key", n.Key)
}

func isValidOperation(text string) bool {
	if text == "" || len(text) > MaxOperation || text[0] < 'a' || text[0] > 'z' {
		return false
	}
	return !strings.ContainsFunc(text, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && !strings.ContainsRune("._-", r)
	})
}

// isPrintable reports whether text has 1 to most characters that can be shown and
// stored.
func isPrintable(text string, most int) bool {
	n := utf8.RuneCountInString(text)
	return n >= 1 && n <= most && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// ID returns the key of n: SHA-256 over "forgeyard-idempotency-v1" and the four
// parts, each preceded by its length as a big-endian uint32, so that no two names
// share an encoding.
func (n Name) ID() ID {
	buf := []byte("forgeyard-idempotency-v1")
	for _, part := range []string{n.Tenant, n.Operation, n.Subject, n.Key} {
		buf = binary.BigEndian.AppendUint32(buf, uint32(len(part)))
		buf = append(buf, part...)
	}
	return sha256.Sum256(buf)
}

// String is for users and the audit log; it is not read back.
func (n Name) String() string {
	return fmt.Sprintf("%s/%s %s key %s", n.Tenant, n.Operation, n.Subject, n.Key)
}

// String returns the hexadecimal form.
func (id ID) String() string { return hex.EncodeToString(id[:]) }
