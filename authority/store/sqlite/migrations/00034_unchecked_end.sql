-- +goose Up
-- The warning for the next job of a scope that reopen_after has reopened. Empty: there is none.
ALTER TABLE scope ADD COLUMN unchecked_end TEXT NOT NULL DEFAULT '';
