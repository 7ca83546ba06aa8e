-- +goose Up
-- How far each webhook has read the audit log.
CREATE TABLE webhook_cursor (
    name    TEXT    PRIMARY KEY,
    version INTEGER NOT NULL DEFAULT 0,
    through INTEGER NOT NULL, -- the last seq that needs no more work
    state   TEXT    NOT NULL DEFAULT ''
) STRICT;
