package plan

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// System is a CI system.
type System string

// The systems whose files can be converted.
const (
	GitHub    System = "github"
	GitLab    System = "gitlab"
	Buildkite System = "buildkite"
	Azure     System = "azure"
	Jenkins   System = "jenkins"
)

func Systems() []System { return []System{GitHub, GitLab, Buildkite, Azure, Jenkins} }

// scopeKind is the kind of the system's scopes. Names of workflow groups ignore case, as GitHub does.
// Both kinds are free after an unclean end, as the locks of all five systems are. The rules of
// deployments change that.
func (s System) scopeKind() scope.Kind {
	if s == GitHub {
		return scope.WorkflowGroup
	}
	return scope.Custom
}

// hasEnvironments reports whether the files of the system say which jobs deploy.
func (s System) hasEnvironments() bool { return s != Buildkite && s != Jenkins }

// scopePrefix begins every scope of the system. `forgeyard-authority init --reopen-after` writes a rule for it.
func (s System) scopePrefix(tenant string) string {
	return fmt.Sprintf("%s/%s:%s:", tenant, s.scopeKind(), s)
}

// BranchType is the type of the only names of Azure in which case matters.
const BranchType = "branch"

// normalizeCase returns one spelling for all that the system takes for the same name.
func (s System) normalizeCase(typ, text string) string {
	if s == GitHub || s == Azure && typ != BranchType {
		return strings.ToLower(text)
	}
	return text
}

// Name names a group, a resource or whatever else a system locks.
type Name struct {
	Type  string
	Parts []Value
}

// isLiteral reports whether no part of the name has an expression.
func (n Name) isLiteral() bool {
	for _, v := range n.Parts {
		if !v.IsLiteral() {
			return false
		}
	}
	return true
}

// Pattern returns the pattern of all scopes that the name can give. Without expressions it is the scope.
func (p *Plan) Pattern(n Name) string {
	name := p.System.encodeScopeName(n)
	switch {
	case n.isLiteral():
		name = p.System.shortenLongName(name)
	case len(name) > keptHead: // its scopes may be shortened
		name = strings.TrimSuffix(name[:keptHead/2], "*") + "*"
	}
	return p.System.scopePrefix(p.Tenant) + name
}

// Scope returns the scope of a name whose expressions have been evaluated.
func (s System) Scope(tenant, typ string, parts ...string) (scope.Scope, error) {
	n := Name{Type: typ}
	for _, text := range parts {
		n.Parts = append(n.Parts, Literal(text))
	}
	return scope.New(tenant, s.scopeKind(), string(s)+":"+s.shortenLongName(s.encodeScopeName(n)))
}

// encodeScopeName joins type and parts with +, and writes * for each expression.
func (s System) encodeScopeName(n Name) string {
	out := appendEscaped(nil, n.Type)
	for _, v := range n.Parts {
		out = append(out, '+')
		for i, piece := range v.Pieces {
			if i > 0 && out[len(out)-1] != '*' {
				out = append(out, '*')
			}
			out = appendEscaped(out, s.normalizeCase(n.Type, piece))
		}
	}
	if len(out) > 0 && out[len(out)-1] == '/' {
		out = append(out, ':')
	}
	return string(out)
}

// appendEscaped writes :hh for each byte that a name cannot have. It puts a colon between two dots or
// two slashes. So a piece of a text is written as it is within the whole text, and patterns work.
func appendEscaped(out []byte, text string) []byte {
	for _, c := range []byte(text) {
		switch {
		case (c == '.' || c == '/') && len(out) > 0 && out[len(out)-1] == c:
			out = append(out, ':', c)
		case IsWordByte(c) || c == '.' || c == '/' || c == '-':
			out = append(out, c)
		default:
			out = fmt.Appendf(out, ":%02x", c)
		}
	}
	return out
}

// Bytes that a shortened name keeps at its ends.
const (
	keptHead = 110
	keptTail = 46
)

// shortenLongName replaces the middle of a long name by a hash of the whole. No other name has an @.
func (s System) shortenLongName(name string) string {
	if len(s)+1+len(name) <= scope.MaxName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s@%x@%s", name[:keptHead], sum[:16], name[len(name)-keptTail:])
}
