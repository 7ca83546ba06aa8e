package ability

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// OmitIgnorableOptions changes a request for a side that lacks the ability RequestOptions. It removes those that have
// only ignorable options. Others stay, so that Send fails for them.
// Caller 0.5: it has released this name.
func OmitIgnorableOptions(theirs []string, m proto.Message) {
	if slices.Contains(theirs, string(RequestOptions)) {
		return
	}
	_ = walkMessages(m.ProtoReflect(), func(in protoreflect.Message) error { // it returns no error
		field := in.Descriptor().Fields().ByName("options")
		if field == nil || !in.Has(field) {
			return nil
		}
		options, ok := in.Get(field).Message().Interface().(*pb.RequestOptions)
		if ok && areAllIgnorable(options) {
			in.Clear(field)
		}
		return nil
	})
}

func areAllIgnorable(options *pb.RequestOptions) bool {
	for field := range options.ProtoReflect().Range {
		if field.Number() < firstIgnorableField {
			return false
		}
	}
	return Receive(Sidecar, options) == nil // the same test for the options that are not known here
}
