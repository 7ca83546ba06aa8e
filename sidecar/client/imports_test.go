package client_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// Each module here ends up in the go.mod of every program that uses the client.
func TestTheClientNeedsOnlyTheseModules(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	out, err := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", ".").Output()
	require.NoError(t, err)
	require.Subset(t, []string{
		"github.com/cenkalti/backoff/v4", "github.com/forgeyard/concurrency", "github.com/oklog/ulid/v2", "golang.org/x/sys", "golang.org/x/text",
		// Client.API returns generated code, whose package also has the gRPC stubs and the HTTP routes.
		"google.golang.org/grpc", "google.golang.org/protobuf", "google.golang.org/genproto/googleapis/api", "google.golang.org/genproto/googleapis/rpc",
		"github.com/grpc-ecosystem/grpc-gateway/v2", "golang.org/x/net",
		// The API of OpenTelemetry, without its SDK and exporters.
		"go.opentelemetry.io/otel", "go.opentelemetry.io/otel/log", "go.opentelemetry.io/otel/metric", "go.opentelemetry.io/otel/trace",
		"go.opentelemetry.io/auto/sdk", "github.com/go-logr/logr", "github.com/go-logr/stdr", "github.com/cespare/xxhash/v2",
	}, slices.Compact(slices.Sorted(strings.FieldsSeq(string(out)))))
}
