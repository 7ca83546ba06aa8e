-- +goose NO TRANSACTION
-- +goose Up
-- The ended ordinary jobs of each scope, with the named successes apart from the others. A grant adds no entry, and
-- a release at most one. It needs no new column, so it also has the rows that older replicas write.
-- Replicas continue to grant while it is built. A build that was interrupted leaves an invalid index behind.
DROP INDEX CONCURRENTLY IF EXISTS lease_ended_job;
CREATE INDEX CONCURRENTLY lease_ended_job
    ON lease (scope_id, (strpos(marks, '"result":"succeeded"') > 0 AND (ordinal <> 0 OR strpos(marks, '"operation":"') > 0)), epoch)
    WHERE state = 'ended' AND end_reason <> 'unclaimed' AND purpose = 'work' AND holder_kind NOT IN ('person', 'delegation')
        AND coalesce(slots[1], 0) < 1048576;
