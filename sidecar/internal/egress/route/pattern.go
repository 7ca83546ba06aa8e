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
	text string // that it is, or starts with
	name string // under which what it matched is known
	wild bool   // more follows text
	many bool   // one or more segments
	rest bool   // any number of segments; the last one only
}

func parsePattern(path string) (pattern, error) {
	if !strings.HasPrefix(path, "/") {
		return nil, fmt.Errorf("path %q: must start with /", path)
	}
	parts := trim(strings.Split(path[1:], "/"))
	out := make(pattern, 0, len(parts))
	for i, part := range parts {
		s, err := parseSegment(part)
		if err != nil {
			return nil, fmt.Errorf("path %q: %w", path, err)
		}
		if s.rest && i != len(parts)-1 {
			return nil, fmt.Errorf("path %q: ** must come last", path)
		}
		if s.name != "" && out.names(s.name) {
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

func (p pattern) names(name string) bool {
	for _, s := range p {
		if s.name == name {
			return true
		}
	}
	return false
}

// match reports whether the pattern takes the path, and notes in found, unless
// it is nil, what each name stands for, escaped as in a path.
func (p pattern) match(path reading, found map[string]string) bool {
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
	for n := 1; n <= min(most, len(path)) && (gaps || s.takes(path[n-1])); n++ {
		if p[1:].match(path[n:], found) {
			if found != nil && s.name != "" {
				found[s.name] = escape(path[:n], s.text)
			}
			return true
		}
	}
	return false
}

// segments says what each name stands for in a path that matches, escaped, and
// with the slash at its end: in an object store that is part of a name.
func (p pattern) segments(path reading, escaped string) map[string]string {
	found := map[string]string{}
	p.match(path, found)
	if last := p[len(p)-1].name; last != "" && strings.HasSuffix(escaped, "/") {
		found[last] += "/"
	}
	return found
}

func (s segment) takes(part string) bool {
	if !s.wild {
		return part == s.text
	}
	return len(part) > len(s.text) && strings.HasPrefix(part, s.text)
}

func escape(path reading, prefix string) string {
	out := make([]string, 0, len(path))
	for _, s := range path {
		out = append(out, url.PathEscape(strings.TrimPrefix(s, prefix)))
	}
	return strings.Join(out, "/")
}
