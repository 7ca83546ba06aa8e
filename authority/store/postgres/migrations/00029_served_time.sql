-- +goose Up
-- For how long replicas have served without hearing from the sessions that have expired.
CREATE TABLE IF NOT EXISTS served_time (
    one  boolean PRIMARY KEY DEFAULT true CHECK (one),
    body text    NOT NULL DEFAULT ''
);
INSERT INTO served_time DEFAULT VALUES ON CONFLICT DO NOTHING;
