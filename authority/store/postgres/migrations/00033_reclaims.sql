-- +goose Up
-- The generation in which nodes may reclaim leases whose grants a failover has lost; 0: none.
ALTER TABLE authority ADD COLUMN IF NOT EXISTS reclaims_in integer NOT NULL DEFAULT 0;
