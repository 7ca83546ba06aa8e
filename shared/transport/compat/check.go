package compat

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// firstIgnorableField is the lowest number of a field that an older receiver may ignore.
const firstIgnorableField = 1000

// Receive checks a request that this side has received. It returns an *OutdatedError for a field
// that is not known here and must not be ignored.
func Receive(here Side, m proto.Message) error {
	return walkMessages(m.ProtoReflect(), func(in protoreflect.Message) error {
		for rest := in.GetUnknown(); len(rest) > 0; {
			number, _, n := protowire.ConsumeField(rest)
			if n < 0 {
				return fmt.Errorf("read %s: %w", in.Descriptor().Name(), protowire.ParseError(n))
			}
			if number < firstIgnorableField {
				return &OutdatedError{Side: here, Unknown: fmt.Sprintf("field %d of %s", number, in.Descriptor().Name())}
			}
			rest = rest[n:]
		}
		return nil
	})
}

// walkMessages calls f with m and every message in it, until one fails.
func walkMessages(m protoreflect.Message, f func(protoreflect.Message) error) error {
	err := f(m)
	if err != nil {
		return err
	}
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case d.Message() == nil || d.IsMap(): // no request has a map
		case d.IsList():
			for i := 0; err == nil && i < v.List().Len(); i++ {
				err = walkMessages(v.List().Get(i).Message(), f)
			}
		default:
			err = walkMessages(v.Message(), f)
		}
		return err == nil
	})
	return err
}
