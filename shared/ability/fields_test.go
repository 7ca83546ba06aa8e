package ability_test

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
)

// released has the numbers of the fields that requests had in the first release, a message a line.
//
//go:embed testdata/released.txt
var released string

// requests are the messages that a receiver checks: what the services get, and the frames of a
// session but for those that keep leases alive.
func requests() []protoreflect.MessageDescriptor {
	out := []protoreflect.MessageDescriptor{
		(&pb.Command{}).ProtoReflect().Descriptor(), (&pb.Confirm{}).ProtoReflect().Descriptor(),
		(&pb.EvidenceQuery{}).ProtoReflect().Descriptor(), (&pb.BlockedQuery{}).ProtoReflect().Descriptor(),
		(&pb.WaitingQuery{}).ProtoReflect().Descriptor(), (&pb.IdempotencyRequest{}).ProtoReflect().Descriptor(),
		(&pb.VouchRequest{}).ProtoReflect().Descriptor(),
	}
	for _, file := range []protoreflect.FileDescriptor{pb.File_forgeyard_concurrency_v1_concurrency_proto, pb.File_forgeyard_concurrency_v1_local_proto, pb.File_forgeyard_concurrency_v1_site_proto} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				if m := methods.Get(j).Input(); !slices.Contains(out, m) {
					out = append(out, m)
				}
			}
		}
	}
	for i := 0; i < len(out); i++ { // and what is in them
		for j := range out[i].Fields().Len() {
			m := out[i].Fields().Get(j).Message()
			if m != nil && m.ParentFile().Package() == out[i].ParentFile().Package() && !slices.Contains(out, m) {
				out = append(out, m)
			}
		}
	}
	return out
}

func TestEachNewFieldSaysWhatItMeansToAnOlderReceiver(t *testing.T) {
	t.Parallel()
	known := map[string][]string{}
	for line := range strings.Lines(released) {
		words := strings.Fields(line)
		known[words[0]] = words[1:]
	}
	require.NotEmpty(t, known)
	named := 0
	for _, m := range requests() {
		numbers, older := known[string(m.Name())]
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if _, ok := ability.Needed()[f.FullName()]; ok {
				named++
				continue
			}
			require.True(t, !older || f.Number() >= 1000 || slices.Contains(numbers, fmt.Sprint(f.Number())),
				"%s = %d: an older receiver refuses it. If it changes what is decided, give it an ability. If it does not, give it a number from 1000 on", f.FullName(), f.Number())
		}
	}
	require.Len(t, ability.Needed(), named, "each field with an ability exists")
}
