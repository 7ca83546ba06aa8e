package referencetest

import (
	"bytes"
	"encoding/json"
)

// schema is the part of JSON Schema, draft 7, that the files need.
type schema struct {
	Dialect     string             `json:"$schema,omitempty"`
	Title       string             `json:"title,omitempty"`
	Description string             `json:"description,omitempty"`
	Type        []string           `json:"type,omitempty"`
	Enum        []any              `json:"enum,omitempty"`
	Pattern     string             `json:"pattern,omitempty"`
	Minimum     *int               `json:"minimum,omitempty"`
	Maximum     *int               `json:"maximum,omitempty"`
	Default     any                `json:"default,omitempty"`
	Items       *schema            `json:"items,omitempty"`
	Additional  any                `json:"additionalProperties,omitempty"`
	Properties  map[string]*schema `json:"properties,omitempty"`
}

// formatSchema returns the JSON Schema of a file. It requires no key, because the environment may set it.
func formatSchema(file *key, title string) (string, error) {
	s := buildSchema(file)
	s.Dialect, s.Title = "http://json-schema.org/draft-07/schema#", title
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(s)
	return out.String(), err
}

// buildSchema follows package conffile: null leaves a key unset, and a string needs no quotes.
func buildSchema(k *key) *schema {
	s := &schema{Description: k.meaning, Default: k.plainDefault()}
	switch k.kind {
	case typeString:
		s.Type = []string{"string", "number", "boolean"}
	case typeDuration: // only 0 needs no unit
		s.Type = []string{"string", "integer"}
		s.Pattern = "^0$|[0-9] *[A-Za-zµ:]"
		s.Minimum = new(0)
		s.Maximum = new(0)
	case typeList:
		s.Type, s.Items = []string{"array"}, buildSchema(k.element)
	case typeMap:
		s.Type, s.Additional = []string{"object"}, buildSchema(k.element)
	case typeSection:
		s.Type = []string{"object"}
		s.Additional = false
		s.Properties = map[string]*schema{}
		for _, sub := range k.keys {
			s.Properties[sub.name] = buildSchema(sub)
		}
	default:
		s.Type = []string{k.kind}
	}
	s.Type = append(s.Type, "null")
	if len(k.values) > 0 {
		for _, value := range k.values {
			s.Enum = append(s.Enum, value)
		}
		s.Type, s.Enum = nil, append(s.Enum, nil)
	}
	return s
}
