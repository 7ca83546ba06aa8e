-- +goose Up
-- For how long the authority has served without hearing from the sessions that have expired.
ALTER TABLE authority ADD COLUMN served_time TEXT NOT NULL DEFAULT '';
