-- +goose Up
-- The use of each scope in each hour and day, for the charts. Background work writes it, and no grant does.
CREATE TABLE IF NOT EXISTS trend_sum (
    width         bigint NOT NULL, -- of the bucket, in seconds
    start         bigint NOT NULL, -- in seconds since 1970
    scope         text   NOT NULL,
    grants        bigint NOT NULL,
    waits         bigint NOT NULL,
    waited_ms     bigint NOT NULL,
    held_ms       bigint NOT NULL,
    blocked_ms    bigint NOT NULL,
    failed_resets bigint NOT NULL,
    PRIMARY KEY (width, start, scope)
);

-- How much of the history the sums contain. It has at most one row.
CREATE TABLE IF NOT EXISTS trend_cursor (
    id   bigint PRIMARY KEY CHECK (id = 1),
    body text   NOT NULL
);

-- The restore of an older dump leaves both tables, with the sums of a history that is lost.
TRUNCATE trend_sum, trend_cursor;
