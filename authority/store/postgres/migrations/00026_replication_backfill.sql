-- +goose Up
-- This is a migration of its own, because the one before it blocks all writers until it commits.
INSERT INTO changed (id) SELECT id FROM idempotency WHERE state IN ('succeeded', 'failed-terminal') ON CONFLICT DO NOTHING;
INSERT INTO changed (id) SELECT id FROM scope WHERE ordinal <> 0 ON CONFLICT DO NOTHING;
