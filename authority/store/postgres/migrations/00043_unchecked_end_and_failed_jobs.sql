-- +goose Up
-- The warning for the next job of a scope that reopen_after has reopened. Empty: there is none.
ALTER TABLE scope ADD COLUMN IF NOT EXISTS unchecked_end text NOT NULL DEFAULT '';

-- Older replicas call the functions with fewer arguments, which leave the column as it is.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION put_scopes(bytea[], text[], bigint[], text[], text[], boolean[], bigint[], integer[], timestamptz[], timestamptz[],
    bigint[], text[], text[], text[])
RETURNS void LANGUAGE plpgsql STRICT AS $$
DECLARE
    revised text := set_config('forgeyard.revised', 'on', true);
BEGIN
    INSERT INTO scope AS s (id, name, epoch, state, reason, forgotten, ordinal, queued, due_at, forgotten_at, ordinal_epoch, lowering, listing, unchecked_end)
    SELECT unnest($1), unnest($2), unnest($3), unnest($4), unnest($5), unnest($6), unnest($7), unnest($8), unnest($9), unnest($10),
        unnest($11), unnest($12), unnest($13), unnest($14)
    ON CONFLICT (id) DO UPDATE SET epoch = excluded.epoch, state = excluded.state, reason = excluded.reason, forgotten = excluded.forgotten,
        ordinal = excluded.ordinal, queued = excluded.queued, due_at = excluded.due_at, forgotten_at = excluded.forgotten_at,
        ordinal_epoch = excluded.ordinal_epoch, lowering = excluded.lowering, listing = excluded.listing,
        unchecked_end = excluded.unchecked_end, revision = s.revision + 1;
END $$;
-- +goose StatementEnd

-- Older replicas add no failed jobs to the trends.
ALTER TABLE trend_sum ADD COLUMN IF NOT EXISTS failed_jobs bigint NOT NULL DEFAULT 0;
