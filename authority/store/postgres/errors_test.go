package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestOnlyARejectedStatementProvesThatNothingWasCommitted(t *testing.T) {
	for err, want := range map[*pgconn.PgError]error{
		{Severity: "ERROR", Code: "08P01", Message: "server conn crashed?"}: store.ErrOutcomeUnknown,
		{Severity: "FATAL", Code: "57P01"}:                                  store.ErrOutcomeUnknown,
		{Severity: "PANIK", SeverityUnlocalized: "PANIC", Code: diskFull}:   store.ErrOutcomeUnknown,
		{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: diskFull}:   store.ErrFull,
		{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: "23505"}:    store.ErrConflict,
	} {
		require.ErrorIs(t, translateCommitError(err), want)
	}
}
