-- +goose Up
-- A data loss finds the scopes that it closes at once by these indexes, and reads no idle one.
CREATE INDEX scope_queued ON scope (id) WHERE queued > 0;
CREATE INDEX scope_device ON scope (id) WHERE name LIKE '%/device:%';
