package apiserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// JSON is the gateway's marshaler with errors that name the fields of a message.
type JSON struct{ runtime.JSONPb }

// Marshal implements runtime.Marshaler. The result is safe to print: curl shows it in a job log.
func (j *JSON) Marshal(v any) ([]byte, error) {
	text, err := j.JSONPb.Marshal(v)
	return safetext.JSON(text), err
}

func (j *JSON) NewDecoder(r io.Reader) runtime.Decoder {
	return runtime.DecoderFunc(func(v any) error {
		body, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		text, err := parseSingleJSONValue(body)
		if err != nil {
			return err // io.EOF says that there is no body
		}
		m, ok := v.(proto.Message)
		if !ok {
			return j.Unmarshal(text, v)
		}
		return unmarshalLenient(text, m)
	})
}

// Unmarshal reads a body as a message: in any encoding of package textfile, and with the values that
// AsTyped takes. The error about an unknown field names those that are allowed.
func Unmarshal(body []byte, m proto.Message) error {
	text, err := parseSingleJSONValue(body)
	if errors.Is(err, io.EOF) {
		return errors.New("must be a JSON object")
	} else if err != nil {
		return err
	}
	return unmarshalLenient(text, m)
}

func unmarshalLenient(text []byte, m proto.Message) error {
	err := protojson.Unmarshal(text, m)
	if err == nil {
		return nil
	}
	read, refusal := normalizeObjectMembers(m.ProtoReflect(), text, clock.System().Now())
	if refusal != nil {
		return refusal
	}
	if read != nil {
		err = protojson.Unmarshal(read, m)
	}
	if err == nil {
		return nil
	}
	return withAllowedFields(err, text, m)
}

// withAllowedFields returns err unless it is about an unknown field.
func withAllowedFields(err error, text []byte, m proto.Message) error {
	found := unknownField.FindStringSubmatch(err.Error())
	if found == nil {
		return err
	}
	var name string
	if json.Unmarshal([]byte(found[1]), &name) != nil {
		return err
	}
	in := findMessageWithUnknownField(m.ProtoReflect().Descriptor(), text, name)
	if in == nil {
		return err
	}
	allowed := listFieldNames(in)
	if len(allowed) == 0 {
		return fmt.Errorf("unknown field %q: none is allowed here", name)
	}
	return fmt.Errorf("unknown field %q: must be one of %s", name, strings.Join(allowed, ", "))
}

// unknownField finds the name in an error of protojson, which has no type for it.
var unknownField = regexp.MustCompile(`unknown field ("(?:[^"\\]|\\.)*")`)

// findMessageWithUnknownField returns the message, m or one in it, whose text has a field that it
// does not know.
func findMessageWithUnknownField(m protoreflect.MessageDescriptor, text []byte, name string) protoreflect.MessageDescriptor {
	var items []json.RawMessage
	if json.Unmarshal(text, &items) == nil { // a repeated field
		for _, item := range items {
			if in := findMessageWithUnknownField(m, item, name); in != nil {
				return in
			}
		}
		return nil
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(text, &object) != nil {
		return nil
	}
	for key, value := range object {
		field := findFieldByName(m, key)
		if field == nil && key == name {
			return m
		}
		if field != nil && field.Message() != nil && !field.IsMap() {
			if in := findMessageWithUnknownField(field.Message(), value, name); in != nil {
				return in
			}
		}
	}
	return nil
}
