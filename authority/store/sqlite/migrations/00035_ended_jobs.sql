-- +goose Up
-- The ended ordinary jobs of each scope, with the named successes apart from the others. A grant adds no entry, and
-- a release at most one.
CREATE INDEX lease_ended_job
    ON lease (scope_id, (instr(marks, '"result":"succeeded"') > 0 AND (ordinal <> 0 OR instr(marks, '"operation":"') > 0)), epoch)
    WHERE state = 'ended' AND end_reason <> 'unclaimed' AND purpose = 'work' AND holder_kind NOT IN ('person', 'delegation')
        AND coalesce(json_extract(slots, '$[0]'), 0) < 1048576;
