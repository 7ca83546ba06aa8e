package wire_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

func withUnknownOption(text string) *pb.RequestOptions {
	m := &pb.RequestOptions{}
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 9999, protowire.BytesType), text))
	return m
}

// exampleOption is a message with one option.
type exampleOption struct {
	name        string
	message     *pb.RequestOptions
	isIgnorable bool
}

// listExampleOptions has an entry for each field of the message, and one for a field of a newer sender.
func listExampleOptions() []exampleOption {
	all := []exampleOption{{"an unknown option", withUnknownOption("x"), true}}
	fields := (&pb.RequestOptions{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		m := &pb.RequestOptions{}
		setExampleValue(m.ProtoReflect(), fields.Get(i))
		all = append(all, exampleOption{string(fields.Get(i).Name()), m, fields.Get(i).Number() >= 1000})
	}
	return all
}

func setExampleValue(m protoreflect.Message, field protoreflect.FieldDescriptor) {
	switch zero := m.NewField(field).Interface().(type) {
	case bool:
		m.Set(field, protoreflect.ValueOfBool(true))
	case string:
		m.Set(field, protoreflect.ValueOfString("text"))
	case int32, int64, uint32, uint64:
		m.Set(field, protoreflect.ValueOf(reflect.ValueOf(7).Convert(reflect.TypeOf(zero)).Interface()))
	case protoreflect.Message:
		inner := zero.Descriptor().Fields()
		for i := range inner.Len() {
			setExampleValue(m.Mutable(field).Message(), inner.Get(i))
		}
	default:
		panic(fmt.Sprintf("teach setExampleValue to set a %T", zero))
	}
}

func TestRequestOptions_ConversionKeepsEveryField(t *testing.T) {
	t.Parallel()
	filled := map[string]bool{}
	for _, option := range listExampleOptions() {
		o := wire.FromRequestOptions(option.message)
		require.NotZero(t, o, "FromRequestOptions forgets %s", option.name)
		require.True(t, proto.Equal(option.message, wire.ToRequestOptions(o)), "ToRequestOptions forgets %s", option.name)
		for field, value := range reflect.ValueOf(o).Fields() {
			filled[field.Name] = filled[field.Name] || !value.IsZero()
		}
	}
	for name, isFilled := range filled {
		require.True(t, isFilled, "no field of the message becomes RequestOptions.%s", name)
	}
}

func TestRequestOptions_OnlyNumbersBelow1000AreDecisive(t *testing.T) {
	t.Parallel()
	for _, option := range listExampleOptions() {
		decisive := wire.FromRequestOptions(option.message).Decisive()
		require.Equal(t, option.isIgnorable, decisive == lease.RequestOptions{}, option.name)
	}
}

func TestRequestOptions_SurviveJSON(t *testing.T) {
	t.Parallel()
	for _, option := range listExampleOptions() {
		o := wire.FromRequestOptions(option.message)
		text, err := json.Marshal(o)
		require.NoError(t, err)
		var stored lease.RequestOptions
		require.NoError(t, json.Unmarshal(text, &stored))
		require.Equal(t, o, stored, option.name)
	}
}

func TestRequestOptions_AddNothingWhileUnset(t *testing.T) {
	t.Parallel()
	require.Nil(t, wire.ToRequestOptions(lease.RequestOptions{}))
	require.Zero(t, wire.FromRequestOptions(nil))
	require.Zero(t, wire.FromRequestOptions(&pb.RequestOptions{}))
	text, err := json.Marshal(lease.RequestOptions{})
	require.NoError(t, err)
	require.Equal(t, "{}", string(text), "a new field would change the digests of the older ones")
}

func TestFromRequestOptions_DropsLongUnknownOptions(t *testing.T) {
	t.Parallel()
	require.NotZero(t, wire.FromRequestOptions(withUnknownOption(strings.Repeat("x", 1000))))
	require.Zero(t, wire.FromRequestOptions(withUnknownOption(strings.Repeat("x", 1024))))
}
