-- +goose NO TRANSACTION
-- +goose Up
-- Like audit_people, which replicas of 0.5 still read, with the scopes that somebody has reopened on a node.
-- Replicas continue to grant while it is built. A build that was interrupted leaves an invalid index behind.
DROP INDEX CONCURRENTLY IF EXISTS audit_decisions;
CREATE INDEX CONCURRENTLY audit_decisions ON audit (at, seq) WHERE (starts_with(actor, 'person:') OR action = 'freeze-overridden'
    OR (action = 'scope-reopened' AND strpos(actor, ' on node ') > 0));
