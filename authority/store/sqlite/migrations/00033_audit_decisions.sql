-- +goose Up
-- Like audit_people, which 0.5 still reads, with the scopes that somebody has reopened on a node.
CREATE INDEX audit_decisions ON audit (at) WHERE (substr(actor, 1, 7) = 'person:' OR action = 'freeze-overridden'
    OR (action = 'scope-reopened' AND instr(actor, ' on node ') > 0));
