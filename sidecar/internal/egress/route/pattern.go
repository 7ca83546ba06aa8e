package route

import (
	"fmt"
	"net/url"
	"strings"
)

// pattern is a compiled path of a route.
type pattern []segment

// segment matches one segment of a path, or several.
type segment struct {
	text string // the literal, or the prefix if wild is set
	name string // of the path parameter
	wild bool   // more follows text
	many bool   // one or more segments
	rest bool   // any number of segments; the last one only
}

func parsePattern(path string) (pattern, error) {
	if !strings.HasPrefix(path, "/") {
		return nil, fmt.Errorf("path %q: must start with /", path)
	}
	parts := trimTrailingSlash(strings.Split(path[1:], "/"))
	out := make(pattern, 0, len(parts))
	for i, part := range parts {
		s, err := parseSegment(part)
		if err != nil {
			return nil, fmt.Errorf("path %q: %w", path, err)
		}
		if s.rest && i != len(parts)-1 {
			return nil, fmt.Errorf("path %q: ** must come last", path)
		}
		if s.name != "" && out.hasParameter(s.name) {
			return nil, fmt.Errorf("path %q: {%s} is given twice", path, s.name)
		}
		out = append(out, s)
	}
	return out, nil
}

func parseSegment(part string) (segment, error) {
	if part == "**" {
		return segment{rest: true}, nil
	}
	if text, ok := strings.CutSuffix(part, "*"); ok && !strings.ContainsAny(text, "*{}") {
		return segment{text: text, wild: true}, nil
	}
	text, name, named := strings.Cut(part, "{")
	if !named && !strings.ContainsAny(part, "*}") {
		return segment{text: part}, nil
	}
	name, closed := strings.CutSuffix(name, "}")
	name, many := strings.CutSuffix(name, "...")
	if !closed || name == "" || strings.ContainsAny(text+name, "*{}") || strings.Contains(name, ":") || (many && text != "") {
		return segment{}, fmt.Errorf("segment %q: must be a text, *, {name} or either behind a text, {name...} for one or more segments, or ** for any rest", part)
	}
	return segment{text: text, name: name, wild: true, many: many}, nil
}

func (p pattern) hasParameter(name string) bool {
	for _, s := range p {
		if s.name == name {
			return true
		}
	}
	return false
}

// match stores the escaped path parameters in found, unless that is nil.
func (p pattern) match(path decodedPath, found map[string]string) bool {
	if len(p) == 0 {
		return len(path) == 0
	}
	s := p[0]
	if s.rest {
		return true
	}
	most := 1
	if s.many {
		most = len(path)
	}
	gaps := s.many && len(path) > 1 // the name of a stored object can have empty segments
	for n := 1; n <= min(most, len(path)) && (gaps || s.matches(path[n-1])); n++ {
		if p[1:].match(path[n:], found) {
			if found != nil && s.name != "" {
				found[s.name] = joinEscaped(path[:n], s.text)
			}
			return true
		}
	}
	return false
}

// extractParameters returns the escaped parameters of a path that matches. A trailing slash stays,
// because in an object store it is part of the name.
func (p pattern) extractParameters(path decodedPath, escaped string) map[string]string {
	found := map[string]string{}
	p.match(path, found)
	if last := p[len(p)-1].name; last != "" && strings.HasSuffix(escaped, "/") {
		found[last] += "/"
	}
	return found
}

func (s segment) matches(part string) bool {
	if !s.wild {
		return part == s.text
	}
	return len(part) > len(s.text) && strings.HasPrefix(part, s.text)
}

func joinEscaped(path decodedPath, prefix string) string {
	out := make([]string, 0, len(path))
	for _, s := range path {
		out = append(out, url.PathEscape(strings.TrimPrefix(s, prefix)))
	}
	return strings.Join(out, "/")
}

// CheckPath rejects a text that cannot be the Path of a Route.
func CheckPath(path string) error {
	_, err := parsePattern(path)
	return err
}
