-- +goose Up
-- prove_absent is prove for a decision that has assumed that some scopes have no row, and that some
-- lineages hold no lease. It creates the rows of those scopes, which must be sorted by id. If an
-- assumption or the proof fails, it undoes everything and returns 0.
--
-- The insert waits for a transaction that is creating the same scope. It follows the command ids and
-- precedes every other lock, so that transaction never waits for this one.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION prove_absent(
    principals text[], commands text[], digests bytea[], results bytea[],
    scopes bytea[], revisions bigint[],
    sessions text[], nonces text[], expiries timestamptz[], versions bigint[], applied_generations integer[], applied_versions bigint[],
    endings text[], lock_delays interval[],
    tenant_names text[], freezes text[], freeze_states text[], freeze_ends timestamptz[],
    new_requests text[],
    replica text, acknowledged bigint, in_generation integer, of_system text, on_timeline text, switching boolean,
    earliest timestamptz, latest timestamptz,
    new_scopes bytea[], new_names text[], lineages text[]
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    settings text := set_config('lock_timeout', '1s', true) || set_config('plan_cache_mode', 'force_generic_plan', true);
    counted bigint;
BEGIN
    INSERT INTO command (principal, id, digest, result, at)
    SELECT unnest(principals), unnest(commands), unnest(digests), unnest(results), earliest;

    IF new_scopes IS NOT NULL THEN
        INSERT INTO scope (id, name, epoch, state, reason) SELECT unnest(new_scopes), unnest(new_names), 0, 'open', '';
    END IF;

    counted := prove(NULL, NULL, NULL, NULL, scopes, revisions, sessions, nonces, expiries, versions, applied_generations, applied_versions,
        endings, lock_delays, tenant_names, freezes, freeze_states, freeze_ends, new_requests,
        replica, acknowledged, in_generation, of_system, on_timeline, switching, earliest, latest);
    IF counted = 0 THEN
        RAISE 'the proof has failed';
    END IF;

    -- After the locks, as a load reads it.
    IF EXISTS (SELECT FROM lease l WHERE l.lineage = ANY(lineages) AND l.lineage <> '' AND l.state <> 'ended') THEN
        RAISE 'a lineage holds a lease';
    END IF;
    RETURN counted;
EXCEPTION WHEN raise_exception OR unique_violation THEN
    RETURN 0;
END $$;
-- +goose StatementEnd
