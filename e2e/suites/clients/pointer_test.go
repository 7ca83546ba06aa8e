package clients_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/s3pointer"
)

// asPointerMover makes the test's program a job that moves the pointer at this URL to its argument.
const asPointerMover = "FORGEYARD_TEST_POINTER"

// movePointer uses the token in its environment, and returns an exit code.
func movePointer(url, target string) int {
	keys, mark, err := guard.FromHeader(http.Header{
		guard.HeaderScope: {os.Getenv("FORGEYARD_SCOPE")}, guard.HeaderToken: {os.Getenv("FORGEYARD_EPOCH")}, guard.HeaderLease: {os.Getenv("FORGEYARD_LEASE")},
	})
	if err == nil {
		err = s3pointer.Pointer{URL: url, Do: newDirectTransport().RoundTrip}.Point(context.Background(), keys, mark, target)
	}
	if err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// openBucket lets requests without a signature use the bucket channels.
const openBucket = `aws s3 mb s3://channels; aws s3api put-bucket-policy --bucket channels --policy '{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": ["arn:aws:s3:::channels", "arn:aws:s3:::channels/*"]}]}'`

func TestOnARunningStackAnS3PointerRefusesAFormerHolder(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "aws", "minio")
	s := newSite(t)
	store := s.startRecorder(startMinIO(s), false).url
	stable := s3pointer.Pointer{URL: store + "/channels/stable", Do: newDirectTransport().RoundTrip}
	program, err := os.Executable()
	require.NoError(t, err)
	s.setenv("AWS_ENDPOINT_URL="+store, asPointerMover+"="+stable.URL, "MOVE="+program)
	s.runShell(openBucket)
	stack := newStack(s, map[string]any{"name": "service", "url": store})

	var epochs []string
	for _, script := range []string{`export -p | grep ' FORGEYARD_' >former; "$MOVE" releases/41/`, `"$MOVE" releases/42/`} {
		holder := stack.startJob(t, script)
		code, printed := holder.runScript()
		require.Zero(t, code, printed)
		holder.release()
		epochs = append(epochs, holder.epoch)
	}
	refusal := strings.TrimSpace(s.runShell(`. ./former; ! "$MOVE" releases/41/`))
	require.Contains(t, refusal, "is below "+epochs[1])
	target, err := stable.Target(t.Context())
	require.NoError(t, err)
	require.Equal(t, "releases/42/", target)
	t.Logf("S3 guard: two holders moved a pointer in MinIO; it stays at %s when the first one writes late: %s", target, refusal)
}
