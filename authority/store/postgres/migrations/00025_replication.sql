-- +goose Up
-- One row for each scope whose ordinal has changed, and for each idempotency record that has had an
-- outcome. Writers only set pending. The reader assigns seq afterwards, under the lock of
-- change_counter, so no change can commit with a number that a reader has passed.
CREATE TABLE IF NOT EXISTS changed (
    id      bytea   PRIMARY KEY, -- of the scope, or of the idempotency record
    pending boolean NOT NULL DEFAULT true,
    seq     bigint  NOT NULL DEFAULT 0,
    lowered bigint  NOT NULL DEFAULT 0 -- the counter when the ordinal was last lowered
);
CREATE INDEX IF NOT EXISTS changed_pending ON changed (id) WHERE pending;
CREATE INDEX IF NOT EXISTS changed_seq ON changed (seq) WHERE seq > 0;

CREATE TABLE IF NOT EXISTS change_counter (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    seq bigint  NOT NULL
);
INSERT INTO change_counter (seq) VALUES (1) ON CONFLICT DO NOTHING;

-- How far this site has copied the domains of other sites.
CREATE TABLE IF NOT EXISTS site_copies (
    one     boolean PRIMARY KEY DEFAULT true CHECK (one),
    version text    NOT NULL DEFAULT '',
    body    text    NOT NULL DEFAULT ''
);

-- Rows that the restore of an older dump has left describe other records.
TRUNCATE changed, site_copies;
INSERT INTO site_copies DEFAULT VALUES;

-- Ordinals are unsigned, so a negative one is above every other.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
DECLARE
    lowered_at bigint := 0;
BEGIN
    IF TG_OP = 'DELETE' THEN
        DELETE FROM changed WHERE id = OLD.id;
        RETURN NULL;
    END IF;
    IF TG_TABLE_NAME = 'scope' THEN
        IF (NEW.ordinal < OLD.ordinal) = ((NEW.ordinal < 0) = (OLD.ordinal < 0)) THEN
            lowered_at := (SELECT seq FROM change_counter WHERE one);
        END IF;
    END IF;
    INSERT INTO changed AS c (id, lowered) VALUES (NEW.id, lowered_at)
    ON CONFLICT (id) DO UPDATE SET pending = true, lowered = greatest(c.lowered, excluded.lowered);
    RETURN NULL;
END $$;
-- +goose StatementEnd

-- Triggers also see the writes of an older replica.
CREATE TRIGGER ordinal_changed AFTER UPDATE ON scope FOR EACH ROW WHEN (NEW.ordinal <> OLD.ordinal) EXECUTE FUNCTION record_change();
CREATE TRIGGER outcome_changed AFTER INSERT OR UPDATE ON idempotency FOR EACH ROW WHEN (NEW.state IN ('succeeded', 'failed-terminal')) EXECUTE FUNCTION record_change();
CREATE TRIGGER outcome_deleted AFTER DELETE ON idempotency FOR EACH ROW WHEN (OLD.state <> 'new') EXECUTE FUNCTION record_change();
