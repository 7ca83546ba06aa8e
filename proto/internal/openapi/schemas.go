package main

import (
	"path"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// addSchema copies the schema of a message that a reference names, and those of the messages in it.
// The generator puts the package before a name that a nested message has too. The copy has the
// plain name, so that the types of generated clients keep theirs.
func (m merge) addSchema(ref *openapi3.SchemaRef, message protoreflect.MessageDescriptor) {
	name := path.Base(ref.Ref)
	public := strings.TrimPrefix(name, "v1.")
	ref.Ref = "#/components/schemas/" + public
	if m.into.Components.Schemas[public] != nil {
		return
	}
	schema := m.from.Components.Schemas[name]
	m.into.Components.Schemas[public] = schema
	describe(schema.Value, schema.Value.Title, schema.Value.Description)
	for key, property := range schema.Value.Properties {
		property = m.field(property, message.Fields().ByTextName(key))
		comment := m.from.Definitions[name].Properties[key]
		describe(property.Value, comment.Title, comment.Description)
		schema.Value.Properties[key] = property
	}
}

// field returns the schema of a field as the server writes it.
func (m merge) field(s *openapi3.SchemaRef, f protoreflect.FieldDescriptor) *openapi3.SchemaRef {
	switch {
	case f.IsMap():
		m.value(s.Value.AdditionalProperties.Schema, f.MapValue())
	case f.IsList():
		m.value(s.Value.Items, f)
	default:
		m.value(s, f)
		if s.Ref != "" { // OpenAPI 3.0 ignores what stands beside a reference
			s = openapi3.NewSchemaRef("", &openapi3.Schema{Type: s.Value.Type, AllOf: openapi3.SchemaRefs{{Ref: s.Ref}}})
		}
		s.Value.Nullable = f.Message() != nil && !m.local // the authority writes an absent message as null
	}
	return s
}

// value completes the schema of one value of a field.
func (m merge) value(s *openapi3.SchemaRef, f protoreflect.FieldDescriptor) {
	switch {
	case s.Ref != "":
		m.addSchema(s, f.Message())
	case f.Message() != nil && f.Message().FullName() == "google.protobuf.Duration":
		s.Value.Pattern, s.Value.Example = `^-?[0-9]+(\.[0-9]+)?s$`, "600s"
	case f.Kind() == protoreflect.Uint64Kind:
		s.Value.Pattern = `^[0-9]+$`
	case f.Kind() == protoreflect.Int64Kind:
		s.Value.Pattern = `^-?[0-9]+$`
	}
}

// describe makes the whole comment the description. The generator takes a comment without a full
// stop for a title.
func describe(s *openapi3.Schema, title, description string) {
	s.Title, s.Description = "", prose(title+"\n\n"+description)
}
