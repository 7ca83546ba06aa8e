package rest

import (
	"errors"
	"net/http"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

// checkValues rewrites the parameters that users have typed for the gateway. It refuses one that the
// gateway could not parse, and says what is allowed: the gateway itself would pass on the error of a
// Go function. It reports whether the request may go on.
func checkValues(w http.ResponseWriter, r *http.Request, fields apiserver.Parameters) bool {
	query, changed := r.URL.Query(), false
	asTyped := func(name string) string { return r.URL.Query().Get(name) } // the loop rewrites query
	now := clock.System().Now()
	for name, values := range query {
		f := fields.FindField(name)
		if f == nil || describeValueFormat(f) == "" {
			continue
		}
		for i, value := range values {
			read, err := normalizeValue(f, value, asTyped, now)
			if err != nil {
				wrong := &input.Error{Field: name, Value: input.Clip(value), Problem: err.Error()}
				ProblemOf(status.New(codes.InvalidArgument, wrong.Error())).Write(w)
				return false
			}
			values[i], changed = read, changed || read != value
		}
	}
	if changed {
		r.URL.RawQuery = query.Encode()
		r.Form = nil // the gateway parses it anew
	}
	return true
}

// normalizeValue returns a value in a form that the gateway parses.
func normalizeValue(f protoreflect.FieldDescriptor, value string, textOf func(string) string, now time.Time) (string, error) {
	parses := func(text string) bool {
		return runtime.PopulateFieldFromPath(dynamicpb.NewMessage(f.ContainingMessage()), f.TextName(), text) == nil
	}
	if parses(value) {
		return value, nil
	}
	read, err := apiserver.AsTypedInRequest(f, value, textOf, now)
	if err == nil && !parses(read) {
		err = errors.New("must be " + describeValueFormat(f))
	}
	return read, err
}

// describeValueFormat says how a value of the field is written. It is empty for a text.
func describeValueFormat(f protoreflect.FieldDescriptor) string {
	switch kind := f.Kind(); {
	case kind == protoreflect.BoolKind:
		return "true or false"
	case kind == protoreflect.Int32Kind:
		return "a whole number of 32 bits"
	case kind == protoreflect.Int64Kind:
		return "a whole number of 64 bits"
	case kind == protoreflect.Uint64Kind:
		return "a whole number of 64 bits without a sign"
	case kind == protoreflect.MessageKind && f.Message().FullName() == "google.protobuf.Timestamp":
		return "a time such as 2030-01-31T08:00:00Z"
	case kind == protoreflect.MessageKind && f.Message().FullName() == "google.protobuf.Duration":
		return "a duration such as 600s"
	}
	return ""
}
