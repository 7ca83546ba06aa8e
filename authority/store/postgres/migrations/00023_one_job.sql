-- +goose Up
-- The sidecar of the node ends with its job. Such a node is deleted soon after its session.
ALTER TABLE node ADD COLUMN IF NOT EXISTS one_job boolean NOT NULL DEFAULT false;
