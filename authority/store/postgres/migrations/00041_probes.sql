-- +goose Up
-- Whether the sidecar probes for an unknown outcome, and when. Empty: the route has no probe, or it was not recorded.
ALTER TABLE effect ADD COLUMN IF NOT EXISTS probe text NOT NULL DEFAULT '', ADD COLUMN IF NOT EXISTS probe_due_at timestamptz;
