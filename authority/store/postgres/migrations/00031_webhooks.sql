-- +goose Up
-- How far each webhook has read the audit log.
CREATE TABLE IF NOT EXISTS webhook_cursor (
    name    text   PRIMARY KEY,
    version bigint NOT NULL DEFAULT 0,
    through bigint NOT NULL, -- the last seq that needs no more work
    state   text   NOT NULL DEFAULT ''
);

-- The restore of an older dump leaves the table, with cursors past the end of the log.
DELETE FROM webhook_cursor WHERE through IS NOT NULL;
