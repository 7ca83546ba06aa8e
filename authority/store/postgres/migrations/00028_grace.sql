-- +goose Up
-- For this long after their expiry, the leases of the session are ended only to grant their scopes.
ALTER TABLE session ADD COLUMN IF NOT EXISTS grace interval NOT NULL DEFAULT '0';

-- The array before the last has the sessions that are new. Older replicas call the function without the
-- last array, which leaves the grace as it is.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION put_sessions(text[], text[], text[], text[], text[], bigint[], bigint[], interval[], timestamptz[], timestamptz[],
    bigint[], integer[], bigint[], timestamptz[], text[], interval[], text[], interval[])
RETURNS void LANGUAGE plpgsql STRICT AS $$
DECLARE
    written integer;
BEGIN
    INSERT INTO session AS s (id, node, tenants, nonce, boot_id, lock_device, lock_inode, ttl, registered_at, expires_at,
        set_version, applied_generation, applied_version, ended_at, ended, lock_delay, grace)
    SELECT unnest($1), unnest($2), unnest($3)::text[], unnest($4), unnest($5), unnest($6), unnest($7), unnest($8), unnest($9), unnest($10),
        unnest($11), unnest($12), unnest($13), unnest($14), unnest($15), unnest($16), unnest($18)
    ON CONFLICT (id) DO UPDATE SET nonce = excluded.nonce, expires_at = excluded.expires_at, set_version = excluded.set_version,
        applied_generation = excluded.applied_generation, applied_version = excluded.applied_version, ended_at = excluded.ended_at,
        ended = excluded.ended, lock_delay = excluded.lock_delay, grace = excluded.grace
    WHERE s.id <> ALL($17);
    GET DIAGNOSTICS written = ROW_COUNT;
    IF written <> cardinality($1) THEN
        RAISE unique_violation USING MESSAGE = 'a new session has the id of another one';
    END IF;
END $$;
-- +goose StatementEnd
