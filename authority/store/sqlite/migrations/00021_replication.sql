-- +goose Up
-- One row for each scope whose ordinal has changed, and for each idempotency record that has had an
-- outcome. Writers only set pending, and the reader assigns seq.
CREATE TABLE changed (
    id      BLOB    PRIMARY KEY, -- of the scope, or of the idempotency record
    pending INTEGER NOT NULL DEFAULT 1,
    seq     INTEGER NOT NULL DEFAULT 0,
    lowered INTEGER NOT NULL DEFAULT 0 -- the counter when the ordinal was last lowered
) STRICT, WITHOUT ROWID;
CREATE INDEX changed_pending ON changed (id) WHERE pending = 1;
CREATE INDEX changed_seq ON changed (seq);

CREATE TABLE change_counter (seq INTEGER NOT NULL) STRICT;
INSERT INTO change_counter VALUES (1);

-- How far this site has copied the domains of other sites.
CREATE TABLE site_copies (version TEXT NOT NULL, body TEXT NOT NULL) STRICT;
INSERT INTO site_copies VALUES ('', '');

INSERT INTO changed (id) SELECT id FROM idempotency WHERE state IN ('succeeded', 'failed-terminal');
INSERT INTO changed (id) SELECT id FROM scope WHERE ordinal <> 0;

-- Ordinals are unsigned, so a negative one is above every other.
-- +goose StatementBegin
CREATE TRIGGER ordinal_changed AFTER UPDATE OF ordinal ON scope WHEN NEW.ordinal <> OLD.ordinal BEGIN
    INSERT INTO changed (id, lowered)
    VALUES (NEW.id, iif((NEW.ordinal < OLD.ordinal) = ((NEW.ordinal < 0) = (OLD.ordinal < 0)), (SELECT seq FROM change_counter), 0))
    ON CONFLICT (id) DO UPDATE SET pending = 1, lowered = max(lowered, excluded.lowered);
END;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TRIGGER outcome_inserted AFTER INSERT ON idempotency WHEN NEW.state IN ('succeeded', 'failed-terminal') BEGIN
    INSERT INTO changed (id) VALUES (NEW.id) ON CONFLICT (id) DO UPDATE SET pending = 1;
END;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TRIGGER outcome_changed AFTER UPDATE ON idempotency WHEN NEW.state IN ('succeeded', 'failed-terminal') BEGIN
    INSERT INTO changed (id) VALUES (NEW.id) ON CONFLICT (id) DO UPDATE SET pending = 1;
END;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TRIGGER outcome_deleted AFTER DELETE ON idempotency BEGIN
    DELETE FROM changed WHERE id = OLD.id;
END;
-- +goose StatementEnd
