package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/forgeyard/concurrency/authority/store"
)

// The SQLSTATEs that mean something to this package.
const (
	serializationFailure = "40001"
	deadlockDetected     = "40P01"
	lockNotAvailable     = "55P03"
	uniqueViolation      = "23505"
	undefinedTable       = "42P01"
	diskFull             = "53100"
	readOnly             = "25006"

	connectionExceptionClass = "08"
)

// sqlState returns the SQLSTATE of a server's error, or "".
func sqlState(err error) string {
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		return pg.Code
	}
	return ""
}

// translateError wraps an error of the driver in one of package store. Call it once per error.
func translateError(err error) error {
	if err == nil {
		return nil
	}
	switch sqlState(err) {
	case serializationFailure, deadlockDetected, lockNotAvailable, uniqueViolation:
		return fmt.Errorf("%w: %w", store.ErrConflict, err)
	case diskFull:
		return fmt.Errorf("%w: %w: %w", store.ErrUnavailable, store.ErrFull, err)
	default:
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
}

// translateCommitError translates an error of the pipeline that ends in COMMIT. If the server
// rejected a statement, nothing was committed. If the connection failed, the outcome is unknown.
func translateCommitError(err error) error {
	var pg *pgconn.PgError
	var unsent *pgconn.ConnectError
	if errors.As(err, &unsent) || errors.As(err, &pg) && !isConnectionFailure(pg) {
		return translateError(err)
	}
	return fmt.Errorf("%w: %w", store.ErrOutcomeUnknown, err)
}

// isConnectionFailure reports whether an error may follow a commit. A pooler sends class 08 when it
// loses the server, and a server sends FATAL whenever it ends a session.
func isConnectionFailure(err *pgconn.PgError) bool {
	severity := cmp.Or(err.SeverityUnlocalized, err.Severity) // PgBouncer sends only the latter
	return strings.HasPrefix(err.Code, connectionExceptionClass) || severity == "FATAL" || severity == "PANIC"
}
