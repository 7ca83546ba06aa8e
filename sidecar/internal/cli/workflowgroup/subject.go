package workflowgroup

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Type says what a part of a subject is. Beside these a team may use words of
// its own.
type Type string

// The types that everybody means the same by. Commit and Digest are the ones for
// long hexadecimal values.
const (
	Project     Type = "project"
	Environment Type = "environment"
	Component   Type = "component"
	Branch      Type = "branch"
	Commit      Type = "commit"
	Digest      Type = "digest"
)

// Part is one thing that a subject is about.
type Part struct {
	Type  Type
	Value string
}

// Limits of a subject.
const (
	MaxParts = 16
	MaxType  = 32   // bytes
	MaxValue = 1000 // bytes
)

// InvalidError says which part of a subject is wrong. It never holds the value,
// which may be a secret.
type InvalidError struct {
	Type    Type // empty: the subject as a whole
	Problem string
}

func (e *InvalidError) Error() string {
	if e.Type == "" {
		return "subject: " + e.Problem
	}
	return fmt.Sprintf("subject: %s: %s", e.Type, e.Problem)
}

// Group returns the workflow group of everything that is about these parts. It
// fails with *InvalidError, or with *scope.InvalidError for the tenant.
func Group(tenant string, parts ...Part) (scope.Scope, error) {
	parts, err := Canonical(parts)
	if err != nil {
		return scope.Scope{}, err
	}
	return scope.New(tenant, scope.WorkflowGroup, encodeGroupName(parts))
}

// Canonical returns the parts in the form that all their spellings share. It fails with
// *InvalidError.
func Canonical(parts []Part) ([]Part, error) {
	if len(parts) == 0 || len(parts) > MaxParts {
		return nil, &InvalidError{Problem: fmt.Sprintf("%d parts: must be 1 to %d", len(parts), MaxParts)}
	}
	out := make([]Part, 0, len(parts))
	for _, p := range parts {
		p, err := p.canonicalize()
		if err != nil {
			return nil, err
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b Part) int { return strings.Compare(typeSortKey(a.Type), typeSortKey(b.Type)) })
	for i := range out[1:] {
		if out[i].Type == out[i+1].Type {
			return nil, &InvalidError{Type: out[i].Type, Problem: "is given twice"}
		}
	}
	return out, nil
}

// typeSortKey orders types: from the whole to the detail, then by the alphabet. What is
// long by nature comes late, where a name is cut.
func typeSortKey(t Type) string {
	at := slices.Index([]Type{Project, Environment, Component, Branch}, t)
	if at < 0 {
		return "~" + string(t)
	}
	return fmt.Sprint(at)
}

func (p Part) canonicalize() (Part, error) {
	t := Type(strings.ToLower(string(p.Type)))
	if !t.isValid() {
		return Part{}, &InvalidError{Problem: fmt.Sprintf("type of a part: must be 1 to %d of a-z, 0-9 and -, starting with a letter", MaxType)}
	}
	refuse := func(problem string) (Part, error) { return Part{}, &InvalidError{Type: t, Problem: problem} }
	v := t.normalizeValue(p.Value)
	switch {
	case looksLikeCredential(t, p.Value) || looksLikeCredential(t, v):
		return refuse("the value looks like a credential, and names are shown to everybody: say what the work is about (a commit or digest has a type of its own)")
	case v == "":
		return refuse("the value is empty")
	case len(v) > MaxValue:
		return refuse(fmt.Sprintf("the value has %d bytes: at most %d", len(v), MaxValue))
	case !utf8.ValidString(v) || strings.ContainsFunc(v, func(r rune) bool { return !unicode.IsPrint(r) }):
		return refuse("the value has characters that cannot be seen")
	}
	return Part{Type: t, Value: v}, nil
}

func (t Type) isValid() bool {
	if t == "" || len(t) > MaxType || t[0] < 'a' || t[0] > 'z' {
		return false
	}
	return !strings.ContainsFunc(string(t), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-'
	})
}

// isCaseSensitive: git distinguishes main from Main, and nobody knows what a team means by
// its own words. The rest is typed by hand.
func (t Type) isCaseSensitive() bool {
	switch t {
	case Project, Environment, Component, Commit, Digest:
		return false
	}
	return true
}

// normalizeValue returns what all spellings of a value have in common.
func (t Type) normalizeValue(v string) string {
	v = norm.NFC.String(strings.TrimSpace(v))
	if !t.isCaseSensitive() {
		v = norm.NFC.String(strings.ToLower(v))
	}
	for t == Branch && strings.HasPrefix(v, "refs/heads/") {
		v = strings.TrimSpace(strings.TrimPrefix(v, "refs/heads/"))
	}
	return v
}
