-- +goose Up
-- Why the outcome of an effect is unknown, as a word for programs. Empty: it was not recorded.
ALTER TABLE effect ADD COLUMN IF NOT EXISTS unknown_cause text NOT NULL DEFAULT '';
