package uplink

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestARefusalOfAnOlderAuthorityGetsANextStep(t *testing.T) {
	t.Parallel()
	refusal := status.New(codes.PermissionDenied, "store: join token unknown, spent or expired")
	require.Equal(t, "join token unknown, spent or expired; write a new one into join_token_file", explainEnrolFailure(refusal, "secret"))
	require.Contains(t, explainEnrolFailure(refusal, "header.claims.signature"), "too old for identity tokens")
}
