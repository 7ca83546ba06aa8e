-- +goose Up
-- The version of the sites and domains; empty: there are none. It changes only under the lock of a raise.
ALTER TABLE authority ADD COLUMN domains text NOT NULL DEFAULT '';

CREATE TABLE IF NOT EXISTS site_state (
    version text PRIMARY KEY,
    body    text NOT NULL
);

CREATE TABLE IF NOT EXISTS site_heard (
    site text PRIMARY KEY,
    at   timestamptz NOT NULL
);

-- The domains in which a freeze does not hold.
ALTER TABLE reservation ADD COLUMN spares text NOT NULL DEFAULT '';

ALTER TABLE incarnation ADD COLUMN knows_sites boolean NOT NULL DEFAULT false, ADD COLUMN is_in boolean NOT NULL DEFAULT false,
    ADD COLUMN renewals bigint NOT NULL DEFAULT 0, ADD COLUMN attended_at timestamptz;

-- An older program would grant every scope. Once there are sites it cannot start, and one that stood
-- still meanwhile cannot commit a lease.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION refuse_older_program() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF EXISTS (SELECT FROM authority WHERE domains <> '') THEN
        RAISE feature_not_supported USING MESSAGE = 'this authority is one of several sites, and this program knows no sites: use a newer one';
    END IF;
    RETURN NULL;
END $$;
-- +goose StatementEnd

CREATE TRIGGER older_program AFTER INSERT OR UPDATE ON incarnation FOR EACH ROW WHEN (NOT NEW.knows_sites) EXECUTE FUNCTION refuse_older_program();
CREATE TRIGGER older_program AFTER INSERT ON lease FOR EACH ROW
    WHEN (current_setting('forgeyard.revised', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION refuse_older_program();

-- prove_domains takes the result of prove, so it runs under the locks of that. It fails the statement
-- unless the domains are those that the replica has decided on.
-- +goose StatementBegin
CREATE OR REPLACE FUNCTION prove_domains(commits bigint, version text) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    IF commits > 0 AND (SELECT a.domains FROM authority a WHERE a.one) <> version THEN
        RAISE serialization_failure USING MESSAGE = 'the domains have changed';
    END IF;
    RETURN commits;
END $$;
-- +goose StatementEnd
