package sqlite

import (
	"database/sql"
	"errors"
	"fmt"
	"syscall"

	"modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/forgeyard/concurrency/authority/store"
)

// translateError wraps an error of the driver in one of package store. Call it once per error.
func translateError(err error) error {
	var coded *sqlite.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, sql.ErrConnDone):
		return fmt.Errorf("%w: closed", store.ErrUnavailable)
	case !errors.As(err, &coded):
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	switch coded.Code() & 0xff { // the primary code of an extended one
	case lib.SQLITE_BUSY, lib.SQLITE_LOCKED, lib.SQLITE_CONSTRAINT:
		return fmt.Errorf("%w: %w", store.ErrConflict, err)
	default:
		return fmt.Errorf("%w: %w", store.ErrUnavailable, wrapIfDiskFull(err))
	}
}

// wrapIfDiskFull adds store.ErrFull to an error of the driver or of a file that says so.
func wrapIfDiskFull(err error) error {
	var coded *sqlite.Error
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || (errors.As(err, &coded) && coded.Code()&0xff == lib.SQLITE_FULL) {
		return fmt.Errorf("%w: %w", store.ErrFull, err)
	}
	return err
}
