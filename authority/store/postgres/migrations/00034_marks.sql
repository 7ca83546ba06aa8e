-- +goose Up
-- Further facts about a lease, as a JSON object of texts. Empty: it has none.
ALTER TABLE lease ADD COLUMN IF NOT EXISTS marks text NOT NULL DEFAULT '';

-- Older replicas call the function without the last array, which leaves the marks as they are.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION put_leases(text[], bytea[], text[], text[], boolean[], text[], text[], text[], text[], bigint[], text[], text[],
    timestamptz[], timestamptz[], timestamptz[], timestamptz[], integer[], bigint[], timestamptz[], text[], text[], text[], integer[],
    boolean[], boolean[], boolean[], text[], bigint[], boolean[], text[], timestamptz[], text[], text[], text[])
RETURNS void LANGUAGE plpgsql STRICT AS $$
DECLARE
    written integer;
BEGIN
    INSERT INTO lease AS l (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state,
        acquired_at, claim_by, max_until, drain_until, drain_generation, drain_version, ended_at, end_reason, ended_by, end_detail, unknown_effects,
        unsettled, accounted, confirm, lineage, ordinal, supersedable, superseded_by, supersede_until, link, started_by, marks)
    SELECT unnest($1), unnest($2), unnest($3), unnest($4)::integer[], unnest($5), unnest($6), unnest($7), unnest($8), unnest($9), unnest($10),
        unnest($11), unnest($12), unnest($13), unnest($14), unnest($15), unnest($16), unnest($17), unnest($18), unnest($19), unnest($20),
        unnest($21), unnest($22), unnest($23), unnest($24), unnest($25), unnest($26), unnest($27), unnest($28), unnest($29), unnest($30),
        unnest($31), unnest($32), unnest($33), unnest($34)
    ON CONFLICT (id) DO UPDATE SET state = excluded.state, max_until = excluded.max_until, drain_until = excluded.drain_until,
        drain_generation = excluded.drain_generation, drain_version = excluded.drain_version, ended_at = excluded.ended_at,
        end_reason = excluded.end_reason, ended_by = excluded.ended_by, end_detail = excluded.end_detail,
        unknown_effects = excluded.unknown_effects, unsettled = excluded.unsettled, accounted = excluded.accounted,
        superseded_by = excluded.superseded_by, supersede_until = excluded.supersede_until, marks = excluded.marks
    WHERE l.scope_id = excluded.scope_id AND l.epoch = excluded.epoch AND (l.state <> 'ended' OR l.unsettled);
    GET DIAGNOSTICS written = ROW_COUNT;
    IF written <> cardinality($1) THEN
        RAISE unique_violation USING MESSAGE = 'a new lease has the id of another one';
    END IF;
END $$;
-- +goose StatementEnd
