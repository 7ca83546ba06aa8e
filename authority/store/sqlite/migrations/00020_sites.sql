-- +goose Up
-- The version of the sites and domains; empty: there are none.
ALTER TABLE authority ADD COLUMN domains TEXT NOT NULL DEFAULT '';

-- The domains in which a freeze does not hold.
ALTER TABLE reservation ADD COLUMN spares TEXT NOT NULL DEFAULT '';

CREATE TABLE site_state (
    version TEXT PRIMARY KEY,
    body    TEXT NOT NULL
);

CREATE TABLE site_heard (
    site TEXT PRIMARY KEY,
    at   INTEGER NOT NULL
);
