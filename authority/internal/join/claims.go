package join

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
)

// placeholder is a {claim} in node_from_claims.
var placeholder = regexp.MustCompile(`\{[^{}]+\}`)

// claims are the payload of a token, with numbers as json.Number.
type claims map[string]any

// find returns the claim at a path such as kubernetes.io/pod/name, or nil. The name of a claim may
// contain slashes too.
func (c claims) find(path string) any {
	if v, ok := c[path]; ok {
		return v
	}
	for i, char := range path {
		if char != '/' {
			continue
		}
		if inner, ok := c[path[:i]].(map[string]any); ok {
			return claims(inner).find(path[i+1:])
		}
	}
	return nil
}

// values returns a claim as texts: one for a string, a number or a boolean, and several for a list.
func (c claims) values(path string) (out []string) {
	claim := c.find(path)
	list, ok := claim.([]any)
	if !ok {
		list = []any{claim}
	}
	for _, v := range list {
		switch v := v.(type) {
		case string:
			out = append(out, v)
		case json.Number:
			out = append(out, v.String())
		case bool:
			out = append(out, strconv.FormatBool(v))
		}
	}
	return out
}

// expand replaces each {claim} of a template. missing names a claim that has not exactly one value.
func (c claims) expand(template string) (text, missing string) {
	text = placeholder.ReplaceAllStringFunc(template, func(match string) string {
		path := strings.Trim(match, "{}")
		if v := c.values(path); len(v) == 1 && v[0] != "" {
			return v[0]
		}
		missing = path
		return ""
	})
	return text, missing
}
