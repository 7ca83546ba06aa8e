package route_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestMatch_MasksASecretInNameAndError(t *testing.T) {
	t.Parallel()
	const secret = "aB3dE6gH9jK2mN5pQ8sT1vW4"
	op, err := route.Table{}.Match("POST", "/hooks/"+secret, "")
	require.NoError(t, err)
	require.Equal(t, "POST /hooks/...", op.Name)
	require.Equal(t, "POST /hooks/"+secret, op.UnmaskedName)

	_, err = route.Table{}.Match("POST", "/hooks/../"+secret, "")
	require.ErrorContains(t, err, `"/hooks/../..."`)
}
