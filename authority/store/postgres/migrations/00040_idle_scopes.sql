-- +goose NO TRANSACTION
-- +goose Up
-- A data loss finds the devices by this index, and reads no idle scope. An interrupted build leaves an
-- invalid index behind.
DROP INDEX CONCURRENTLY IF EXISTS scope_device;
CREATE INDEX CONCURRENTLY scope_device ON scope (id) WHERE name LIKE '%/device:%';

-- An older program would grant the idle scopes that a data loss has left open. Every data loss deletes the
-- rows of the other replicas, so it is enough to reject a new row for as long as reports are missing.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION refuse_during_recovery() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
DECLARE
    loss jsonb := (SELECT nullif(data_loss, '')::jsonb FROM authority WHERE data_loss_at = cut_at);
BEGIN
    IF loss ? 'generation' AND loss ?| ARRAY['all_tenants', 'tenants'] THEN
        RAISE feature_not_supported USING MESSAGE = 'the database has lost data, and this release would grant scopes that must stay closed: '
            'upgrade this replica, or finish the recovery with a newer one';
    END IF;
    RETURN NULL;
END $$;
-- +goose StatementEnd

-- These statements lock the table, and only a migration in a transaction gets its first lock and its timeouts
-- from Migrate. See lockOutVacuums.
-- +goose StatementBegin
DO $$
BEGIN
    PERFORM set_config('lock_timeout', (setting::bigint + 1000)::text, true) FROM pg_settings WHERE name = 'deadlock_timeout';
    LOCK TABLE incarnation IN SHARE UPDATE EXCLUSIVE MODE;
    SET LOCAL lock_timeout = '1s';
    DROP TRIGGER IF EXISTS older_program_in_recovery ON incarnation;
    CREATE TRIGGER older_program_in_recovery AFTER INSERT ON incarnation FOR EACH ROW
        WHEN (current_setting('forgeyard.registers', true) = 'on' AND current_setting('forgeyard.closes_idle_scopes', true) IS DISTINCT FROM 'on')
        EXECUTE FUNCTION refuse_during_recovery();
END $$;
-- +goose StatementEnd
