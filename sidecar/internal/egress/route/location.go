package route

import (
	"fmt"
	"slices"
	"strings"
)

// Of is the part of a message that a place is in.
type Of string

// The parts of requests and responses. A path has its segments by the names that
// the route gives them.
const (
	OfPath    Of = "path"
	OfHeader  Of = "header"  // `header:NAME` is a header
	OfQuery   Of = "query"   // `query:KEY` is a query parameter
	OfJSON    Of = "json"    // `json:/POINTER` is a value in a JSON body, by RFC 6901. `*` is an object's only field. It also works for YAML and for the protobuf encoding of Kubernetes, if `Content-Type` names that format
	OfKey     Of = "key"     // `key:/POINTER` is the name of the only field of a JSON object
	OfForm    Of = "form"    // `form:KEY` is a field of a form that is URL-encoded or multipart
	OfXML     Of = "xml"     // `xml:/Error/Code` is an element in the XML body of a response. If there are several, `is` must match all of them, and `has` one
	OfGraphQL Of = "graphql" // `graphql:operation` is `query` if a GraphQL request has only queries, and otherwise `mutation`
	OfBody    Of = "body"    // `body:size`, `body:sha256`, `body:md5` and `body:md5-base64` are the size or a hash of the body
)

// The digests of a body.
const (
	SHA256    = "sha256"     // hexadecimal
	MD5       = "md5"        // hexadecimal
	MD5Base64 = "md5-base64" // as in Content-MD5
)

// Size names the length of a body in bytes.
const Size = "size"

// Location is where a value stands in a message: "header:If-Match",
// "json:/metadata/resourceVersion".
type Location struct {
	Of   Of
	Name string
}

// String is the text that UnmarshalText reads.
func (p Location) String() string { return string(p.Of) + ":" + p.Name }

func (p *Location) UnmarshalText(text []byte) error {
	of, name, _ := strings.Cut(string(text), ":")
	*p = Location{Of: Of(of), Name: name}
	return p.check()
}

func (p Location) isInBody() bool { return p.Of != OfPath && p.Of != OfHeader && p.Of != OfQuery }

func (p Location) check() error {
	switch p.Of {
	case OfHeader, OfQuery, OfForm:
		if p.Name != "" {
			return nil
		}
	case OfJSON, OfKey, OfXML:
		if strings.HasPrefix(p.Name, "/") || p.Of == OfJSON && p.Name == "" {
			return nil
		}
	case OfBody:
		if slices.Contains([]string{SHA256, MD5, MD5Base64, Size}, p.Name) {
			return nil
		}
	case OfGraphQL:
		if p.Name == "operation" {
			return nil
		}
	case OfPath:
	}
	return fmt.Errorf("place %q: must be header:NAME, query:KEY, form:KEY, json:/POINTER, key:/POINTER, xml:/PATH, graphql:operation or body:sha256, md5, md5-base64 or size", p)
}

// Template is a text with places of a request in braces. "{name}" is a parameter of the route's
// path. All others are written like a Location.
type Template struct {
	text  string
	parts []part
}

// part is a place, or a text between two.
type part struct {
	text     string
	location Location
}

// String is the text that UnmarshalText reads.
func (t Template) String() string { return t.text }

func (t *Template) UnmarshalText(text []byte) error {
	*t = Template{text: string(text)}
	rest := t.text
	for rest != "" {
		literal, behind, open := strings.Cut(rest, "{")
		if literal != "" {
			t.parts = append(t.parts, part{text: literal})
		}
		if !open {
			return nil
		}
		inner, after, closed := strings.Cut(behind, "}")
		if !closed || inner == "" {
			return fmt.Errorf("template %q: a brace has no name or no end", t.text)
		}
		location := Location{Of: OfPath, Name: inner}
		if strings.Contains(inner, ":") {
			if err := location.UnmarshalText([]byte(inner)); err != nil {
				return fmt.Errorf("template %q: %w", t.text, err)
			}
		}
		t.parts = append(t.parts, part{location: location})
		rest = after
	}
	return nil
}

// Locations lists what the template needs to know of a request.
func (t Template) Locations() []Location {
	var out []Location
	for _, p := range t.parts {
		if p.location.Of != "" {
			out = append(out, p.location)
		}
	}
	return out
}

// Fill substitutes the values. It returns false if one is missing.
func (t Template) Fill(value func(Location) (string, bool)) (string, bool) {
	var b strings.Builder
	for _, p := range t.parts {
		text := p.text
		if p.location.Of != "" {
			var ok bool
			if text, ok = value(p.location); !ok {
				return "", false
			}
		}
		b.WriteString(text)
	}
	return b.String(), true
}
