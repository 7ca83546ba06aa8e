-- +goose Up
-- How often a replica has seen a step of the database's clock.
ALTER TABLE authority ADD COLUMN IF NOT EXISTS clock_steps bigint NOT NULL DEFAULT 0;
