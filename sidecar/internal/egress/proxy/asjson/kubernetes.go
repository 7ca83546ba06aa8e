package asjson

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// messageSchema names the fields of a protobuf message that are shown. The numbers are those of
// kubernetes/apimachinery pkg/runtime/generated.proto and pkg/apis/meta/v1/generated.proto, and of
// kubernetes/api policy/v1/generated.proto and coordination/v1/generated.proto.
type messageSchema map[protowire.Number]field

type field struct {
	name   string // in JSON
	of     messageSchema
	number bool // a varint; otherwise a message if of is set, or a text
	list   bool // the field can be given several times
}

// envelopeSchema is runtime.Unknown, which wraps every object.
func envelopeSchema() messageSchema {
	return messageSchema{1: {name: "typeMeta", of: messageSchema{2: {name: "kind"}}}, 2: {name: "raw"}}
}

// schemaForKind returns the fields of a kind. Every stored object has its metadata in field 1.
func schemaForKind(kind string) messageSchema {
	metadata := field{
		name: "metadata",
		of: messageSchema{
			1: {name: "name"}, 2: {name: "generateName"}, 3: {name: "namespace"}, 5: {name: "uid"}, 6: {name: "resourceVersion"},
			13: {name: "ownerReferences", list: true, of: messageSchema{4: {name: "uid"}}},
		},
	}
	deleteOptions := messageSchema{
		1: {name: "gracePeriodSeconds", number: true},
		2: {name: "preconditions", of: messageSchema{1: {name: "uid"}, 2: {name: "resourceVersion"}}},
		5: {name: "dryRun", list: true},
	}
	switch kind {
	case "DeleteOptions":
		return deleteOptions
	case "Status":
		return messageSchema{3: {name: "message"}}
	case "Lease":
		microTime := messageSchema{1: {name: "seconds", number: true}, 2: {name: "nanos", number: true}}
		spec := messageSchema{1: {name: "holderIdentity"}, 2: {name: "leaseDurationSeconds", number: true}, 3: {name: "acquireTime", of: microTime}}
		return messageSchema{1: metadata, 2: {name: "spec", of: spec}}
	case "Eviction":
		return messageSchema{1: metadata, 2: {name: "deleteOptions", of: deleteOptions}}
	}
	return messageSchema{1: metadata}
}

// decodeKubernetesProtobuf decodes the encoding that
// https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding describes.
func decodeKubernetesProtobuf(text []byte) (any, error) {
	text, ok := bytes.CutPrefix(text, []byte("k8s\x00"))
	if !ok {
		return nil, errors.New(`the body must start with "k8s\x00"`)
	}
	outer, err := envelopeSchema().decode(text)
	if err != nil {
		return nil, err
	}
	typeMeta, _ := outer["typeMeta"].(map[string]any)
	kind, _ := typeMeta["kind"].(string)
	raw, _ := outer["raw"].(string)
	return schemaForKind(kind).decode([]byte(raw))
}

// decode returns the named fields. It leaves out empty texts, as the JSON encoding does.
func (m messageSchema) decode(text []byte) (map[string]any, error) {
	out := map[string]any{}
	seen := map[protowire.Number]bool{}
	for len(text) > 0 {
		number, wire, n := protowire.ConsumeField(text)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		_, _, tag := protowire.ConsumeTag(text)
		content := text[tag:n]
		text = text[n:]
		f, named := m[number]
		if !named {
			continue
		}
		if seen[number] && !f.list {
			return nil, fmt.Errorf("field %s is given twice", f.name)
		}
		seen[number] = true
		value, err := f.decode(wire, content)
		switch {
		case err != nil:
			return nil, err
		case f.list:
			earlier, _ := out[f.name].([]any)
			out[f.name] = append(earlier, value)
		case value != "":
			out[f.name] = value
		}
	}
	return out, nil
}

// decode reads the content of one field, whose length has been checked.
func (f field) decode(wire protowire.Type, content []byte) (any, error) {
	switch {
	case f.number && wire == protowire.VarintType:
		n, _ := protowire.ConsumeVarint(content)
		return int64(n), nil
	case f.number || wire != protowire.BytesType:
		return nil, fmt.Errorf("field %s has the wrong wire type %d", f.name, wire)
	}
	content, _ = protowire.ConsumeBytes(content)
	if f.of != nil {
		return f.of.decode(content)
	}
	return string(content), nil
}
