-- +goose Up
-- Whether the sidecar probes for an unknown outcome, and when. Empty: the route has no probe, or it was not recorded.
ALTER TABLE effect ADD COLUMN probe TEXT NOT NULL DEFAULT '';
ALTER TABLE effect ADD COLUMN probe_due_at INTEGER NOT NULL DEFAULT 0;
