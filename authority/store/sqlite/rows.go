package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

// toMicros converts a time for a column. The zero time becomes 0.
func toMicros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(v int64) time.Time {
	if v == 0 {
		return time.Time{}
	}
	return time.UnixMicro(v).UTC()
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("sqlite: encode column: " + err.Error()) // lists of texts and numbers always encode
	}
	return string(text)
}

// decoder adapts *sql.Row and *sql.Rows to sqlread.
type decoder struct {
	row interface{ Scan(...any) error }
}

// Decode implements sqlread.Row.
func (d decoder) Decode(dest ...any) error {
	for i, v := range dest {
		switch v := v.(type) {
		case *time.Time:
			dest[i] = (*timeColumn)(v)
		case *time.Duration:
			dest[i] = (*durationColumn)(v)
		case *[]string, *[]int:
			dest[i] = jsonColumn{v}
		}
	}
	return d.row.Scan(dest...)
}

// Destinations for the types that SQLite lacks.
type (
	timeColumn     time.Time
	durationColumn time.Duration
	jsonColumn     struct{ dest any }
)

// Scan implements sql.Scanner.
func (c *timeColumn) Scan(src any) error {
	v, err := columnAs[int64](src)
	*c = timeColumn(fromMicros(v))
	return err
}

// Scan implements sql.Scanner.
func (c *durationColumn) Scan(src any) error {
	v, err := columnAs[int64](src)
	*c = durationColumn(time.Duration(v) * time.Microsecond)
	return err
}

// Scan implements sql.Scanner.
func (c jsonColumn) Scan(src any) error {
	text, err := columnAs[string](src)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), c.dest)
}

func columnAs[T any](src any) (T, error) {
	v, ok := src.(T)
	if !ok {
		return v, fmt.Errorf("the column holds %T, not %T", src, v)
	}
	return v, nil
}

func sessionValues(s lease.Session) []any {
	return []any{
		s.ID, s.Node, toJSON(s.Tenants), s.Nonce, s.BootID, int64(s.LockFile.Device), int64(s.LockFile.Inode), s.TTL.Microseconds(),
		toMicros(s.Registered), toMicros(s.ExpiresAt), s.SetVersion, s.Applied.Generation, s.Applied.Version, toMicros(s.EndedAt), string(s.End),
		s.LockDelay.Microseconds(), s.Grace.Microseconds(),
	}
}

const putSession = `INSERT INTO session (id, node, tenants, nonce, boot_id, lock_device, lock_inode, ttl, registered_at,
	expires_at, set_version, applied_generation, applied_version, ended_at, ended, lock_delay, grace)
	VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
	ON CONFLICT (id) DO UPDATE SET nonce = excluded.nonce, expires_at = excluded.expires_at, set_version = excluded.set_version,
	applied_generation = excluded.applied_generation, applied_version = excluded.applied_version,
	ended_at = excluded.ended_at, ended = excluded.ended, lock_delay = excluded.lock_delay, grace = excluded.grace`

func leaseValues(l lease.Lease) []any {
	id, holder := l.Scope.ID(), store.EncodeHolder(l.Holder)
	return []any{
		l.ID, id[:], l.Scope.String(), toJSON(l.Slots), l.Exclusive, string(holder.Kind), holder.ID, l.Session, l.Node,
		int64(l.Epoch), string(l.Purpose), string(l.State), toMicros(l.AcquiredAt), toMicros(l.ClaimBy), toMicros(l.MaxUntil),
		toMicros(l.DrainUntil), l.DrainVersion.Generation, l.DrainVersion.Version, toMicros(l.EndedAt), string(l.EndReason),
		l.EndedBy, l.EndDetail, l.Unknown, l.Unsettled, l.Accounted, l.Confirm,
		l.Lineage, int64(l.Ordinal), l.Supersedable, l.SupersededBy, toMicros(l.SupersedeUntil), l.Origin.Link, l.Origin.By,
	}
}

const putLease = `INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose,
	state, acquired_at, claim_by, max_until, drain_until, drain_generation, drain_version, ended_at, end_reason, ended_by,
	end_detail, unknown_effects, unsettled, accounted, confirm, lineage, ordinal, supersedable, superseded_by, supersede_until,
	link, started_by)
	VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
	ON CONFLICT (id) DO UPDATE SET state = excluded.state, max_until = excluded.max_until, drain_until = excluded.drain_until,
	drain_generation = excluded.drain_generation, drain_version = excluded.drain_version, ended_at = excluded.ended_at,
	end_reason = excluded.end_reason, ended_by = excluded.ended_by, end_detail = excluded.end_detail,
	unknown_effects = excluded.unknown_effects, unsettled = excluded.unsettled, accounted = excluded.accounted,
	superseded_by = excluded.superseded_by, supersede_until = excluded.supersede_until
	WHERE lease.scope_id = excluded.scope_id AND lease.session = excluded.session AND lease.epoch = excluded.epoch`

// collectRows scans every row and closes rows.
func collectRows[T any](rows *sql.Rows, err error, scan sqlread.ScanFunc[T]) ([]T, error) {
	if err != nil {
		return nil, translateError(err)
	}
	defer rows.Close()
	var out []T
	var row sqlread.Row = decoder{rows}
	for rows.Next() {
		v, err := scan(row)
		if err != nil {
			return nil, fmt.Errorf("read row: %w", err)
		}
		out = append(out, v)
	}
	return out, translateError(rows.Err())
}

// queryRows runs a query and reads all of its rows.
func queryRows[T any](ctx context.Context, db querier, scan sqlread.ScanFunc[T], query string, args ...any) ([]T, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	return collectRows(rows, err, scan)
}
