-- +goose Up
-- The reset hooks that the node has declared, as a JSON list. Empty: it has none.
ALTER TABLE node ADD COLUMN IF NOT EXISTS reset_hooks text NOT NULL DEFAULT '';
CREATE INDEX IF NOT EXISTS node_with_hooks ON node (name) WHERE reset_hooks <> '';
