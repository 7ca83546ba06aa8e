package client

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestCheckFor_NamesTheJobAsAcquireDoes(t *testing.T) {
	t.Setenv(JobVariable, "ci-7")
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	o := options{request: &pb.HoldRequest{}}

	CheckFor(s)(&o)
	require.Equal(t, "ci-7", o.request.GetCheckFor().GetJob())

	CheckFor(s, Job("ci-8"))(&o)
	require.Equal(t, "ci-8", o.request.GetCheckFor().GetJob())
}
