package sqlread

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEffectFromRow_MasksAStoredPath(t *testing.T) {
	t.Parallel()
	row := EffectRow{scope: "acme/environment:prod"}
	row.Effect.Operation = "POST /hooks/aB3dE6gH9jK2mN5pQ8sT1vW4"
	evidence, err := effectFromRow(&row)
	require.NoError(t, err)
	require.Equal(t, "POST /hooks/...", evidence.Effect.Operation)
}
