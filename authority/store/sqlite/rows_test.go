package sqlite

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDecodeRejectsAValueOfTheWrongType(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer db.Close()
	for value, dest := range map[string]any{`'noon'`: new(time.Time), `NULL`: new(time.Duration), `1`: new([]int), `'['`: new([]string)} {
		require.Error(t, decoder{db.QueryRowContext(t.Context(), `SELECT `+value)}.Decode(dest), value)
	}
}
