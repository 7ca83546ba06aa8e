package rpc_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// Whatever a user can ask by is checked before a store is asked: one that cannot
// take the text would look like an outage.
func TestEveryFilterOfEveryReadRefusesWhatNoStoreTakes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	service := pb.File_forgeyard_concurrency_v1_concurrency_proto.Services().ByName("ConcurrencyService")
	calls, tried := b.dialOperatorAPI("admin"), 0
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		if !reads(string(m.Name())) {
			continue
		}
		for j := range m.Input().Fields().Len() {
			f := m.Input().Fields().Get(j)
			if f.Kind() != protoreflect.StringKind {
				continue
			}
			in := dynamicpb.NewMessage(m.Input())
			bad := protoreflect.ValueOfString("a\x00b")
			if f.IsList() {
				in.Mutable(f).List().Append(bad)
			} else {
				in.Set(f, bad)
			}
			err := calls.Invoke(t.Context(), fmt.Sprintf("/%s/%s", service.FullName(), m.Name()), in, dynamicpb.NewMessage(m.Output()))
			require.Equal(t, codes.InvalidArgument, status.Code(err), "%s by %s: %v", m.Name(), f.Name(), err)
			require.ErrorContains(t, err, string(f.Name()))
			require.ErrorContains(t, err, `"a\x00b": `)
			tried++
		}
	}
	require.Greater(t, tried, 12)
}

func reads(method string) bool {
	for _, verb := range []string{"List", "Get", "Explain", "Preview"} {
		if strings.HasPrefix(method, verb) {
			return true
		}
	}
	return false
}

func TestFiltersSayWhatIsAllowed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for path, want := range map[string]string{
		"reservations?kind=foo":          `kind "foo": must be one of [units freeze drain]`,
		"effects?state=lost":             `state "lost": must be one of [planned started succeeded failed unknown reconciled]`,
		"idempotency?state=lost":         `state "lost": must be one of [in-progress succeeded failed-terminal unknown]`,
		"idempotency?operation=%ff":      `operation "\xff": must be UTF-8`,
		"idempotency?operation=a%0ab":    `operation "a\nb": must be one line without tabs`,
		"leases?node=%00":                `node "\x00": must be 1 to 63 of a-z`,
		"waiters?node=Node%20A":          `node "Node A": must be 1 to 63 of a-z`,
		"effects?node=%ff":               `node "\xff": must be 1 to 63 of a-z`,
		"reservations?scope=board-1":     `scope "board-1": scope must read tenant/kind:name`,
		"preview?scopes=" + prod + "%00": `scopes[0] "acme/environment:prod\x00": name must be`,
	} {
		code, out := b.rest("GET", "/v1/concurrency/"+path, "reader", nil)
		require.Equal(t, 400, code, "%s: %v", path, out)
		require.Contains(t, out["message"], want, path)
	}
}

func TestOverlongWordsAreRefusedAndNotRepeatedWhole(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	long := strings.Repeat("x", 900<<10)
	for field, change := range map[string]func(*pb.Acquire){
		"operation": func(m *pb.Acquire) { m.Operation = long },
		"mode":      func(m *pb.Acquire) { m.Mode = long },
		"lineage":   func(m *pb.Acquire) { m.Lineage = long },
		"scope":     func(m *pb.Acquire) { m.Scope = prod + long[:250] },
	} {
		c := acquireCommand(prod)
		change(c.GetAcquire())
		text := a.command(c).GetFault().GetMessage()
		require.Contains(t, text, field+` "`)
		require.Contains(t, text, `xxx...": `)
		require.Less(t, len(text), 500)
	}
	for field, r := range map[string]*pb.CreateReservationRequest{
		"kind":  {Kind: long, On: board, Last: hour()},
		"cause": {Kind: "drain", On: board, Why: "x", Cause: long},
		"on":    {Kind: "freeze", On: "acme/device:" + long, Why: "x", Last: hour()},
	} {
		r.CommandId = ulid.Make().String()
		_, err := b.as("planner").CreateReservation(t.Context(), r)
		require.Equal(t, codes.InvalidArgument, status.Code(err), "%s: %.300s", field, err)
		require.ErrorContains(t, err, field+` "`)
		require.Less(t, len(err.Error()), 600)
	}
	_, err := b.as("reader").Preview(t.Context(), &pb.PreviewRequest{Scopes: []string{prod}, Operation: long})
	require.ErrorContains(t, err, `operation "xxx`)
}
