package authority

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/move"
	"github.com/forgeyard/concurrency/authority/store/enlist"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/clock"
)

// awaitedSweeps is how long the marker of an earlier release must stay unchanged. Each sweep writes it.
const awaitedSweeps = 3

// MoveStore moves all records from the file of an embedded store to the empty Postgres database that cfg
// names, and prints its progress. No authority may run. The file refuses to serve afterwards. Call it again
// after an interruption. After a success, another call changes nothing.
func MoveStore(ctx context.Context, cfg Config, file string, progress io.Writer) error {
	if cfg.Store.Kind != StorePostgres {
		return fmt.Errorf("store.kind %q: must be postgres, with the new database in store.url. Keep store.memory_path as it is", cfg.Store.Kind)
	}
	marker := cfg.Store.restoreMarkerPath()
	if marker == "" {
		return errors.New(`store.memory_path "": must name the restore marker file of the embedded store, which shows whether the file is the newest copy`)
	}
	from, err := sqlite.OpenMoveSource(ctx, file, marker)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := postgres.OpenMoveTarget(ctx, postgres.Config{URL: cfg.Store.URL, MemoryPath: marker})
	if err != nil {
		return fmt.Errorf("connect to store.url: %w", err)
	}
	defer to.Close()
	awaitRenewals := func(ctx context.Context) error {
		return clock.Wait(ctx, clock.System(), awaitedSweeps*max(cfg.Timing.Sweep, time.Second))
	}
	return move.Run(ctx, from, to, awaitRenewals, progress)
}

// suggestMove adds the command of a move to the refusal of an empty Postgres.
func (s StoreConfig) suggestMove(err error) error {
	refusal, isRefusal := errors.AsType[*enlist.ForeignStoreError](err)
	if !isRefusal || !refusal.Empty || s.Kind != StorePostgres {
		return err
	}
	return fmt.Errorf("%w\nIf the records are in an embedded store, move them instead:\n  forgeyard-authority migrate -c FILE --from DATABASE_FILE", err)
}
