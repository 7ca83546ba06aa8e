-- +goose Up
-- For this long after their expiry, the leases of the session are ended only to grant their scopes.
ALTER TABLE session ADD COLUMN grace INTEGER NOT NULL DEFAULT 0;
