-- +goose Up
-- Further facts about a lease, as a JSON object of texts. Empty: it has none.
ALTER TABLE lease ADD COLUMN marks TEXT NOT NULL DEFAULT '';
