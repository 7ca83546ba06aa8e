-- +goose Up
-- The reset hooks that the node has declared, as a JSON list. Empty: it has none.
ALTER TABLE node ADD COLUMN reset_hooks TEXT NOT NULL DEFAULT '';
CREATE INDEX node_with_hooks ON node (name) WHERE reset_hooks <> '';
