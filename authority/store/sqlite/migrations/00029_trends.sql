-- +goose Up
-- The use of each scope in each hour and day, for the charts. Background work writes it, and no grant does.
CREATE TABLE trend_sum (
    width         INTEGER NOT NULL, -- of the bucket, in seconds
    start         INTEGER NOT NULL, -- in seconds since 1970
    scope         TEXT    NOT NULL,
    grants        INTEGER NOT NULL,
    waits         INTEGER NOT NULL,
    waited_ms     INTEGER NOT NULL,
    held_ms       INTEGER NOT NULL,
    blocked_ms    INTEGER NOT NULL,
    failed_resets INTEGER NOT NULL,
    PRIMARY KEY (width, start, scope)
) STRICT, WITHOUT ROWID;

-- How much of the history the sums contain. It has at most one row.
CREATE TABLE trend_cursor (
    id   INTEGER PRIMARY KEY CHECK (id = 1),
    body TEXT    NOT NULL
) STRICT;
