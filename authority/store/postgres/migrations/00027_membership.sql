-- +goose Up
-- Replicas admit each other, and check in after a failover. An earlier release leaves the defaults.
ALTER TABLE incarnation ADD COLUMN IF NOT EXISTS membership text NOT NULL DEFAULT '', ADD COLUMN IF NOT EXISTS joins bigint NOT NULL DEFAULT 0,
    ADD COLUMN IF NOT EXISTS check_in text NOT NULL DEFAULT '';

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION reject_outsider() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE 'replica % is %', NEW.id, NEW.membership;
END $$;
-- +goose StatementEnd

-- The function prove counts a commit like this, and fails its proof on the error.
DROP TRIGGER IF EXISTS outsider ON incarnation;
CREATE TRIGGER outsider AFTER UPDATE ON incarnation FOR EACH ROW
    WHEN (NEW.membership IN ('joining', 'retired') AND NEW.commits = OLD.commits + 1 AND current_setting('forgeyard.registers', true) IS DISTINCT FROM 'on')
    EXECUTE FUNCTION reject_outsider();
