-- Fencing inside Postgres 13 or newer. Run it as the owner of the database, as
-- often as you like: psql -1 -v ON_ERROR_STOP=1 -f install.sql
--
--   SELECT forgeyard.fence('acme/migration:orders', <token>, '<lease>');    this transaction
--   SELECT forgeyard.fence('acme/migration:orders');                        the same, with the token of the connection
--   SELECT forgeyard.fence_table('orders', 'acme/migration:orders');        every write to a table, from now on
--   SELECT forgeyard.unfence_table('orders');                               no more
--
-- A connection has a token by its setting forgeyard.fence = 'scope,token,lease',
-- for example from PGOPTIONS.
--
-- SQLSTATE YF001: the token is below one that was seen. YF002: it came with
-- another lease before. YF003: a write to a fenced table without a token.

-- Two installers at once would fail on each other's catalogue rows.
DO $$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('forgeyard.fence')); END $$;

DO $$ BEGIN
	IF to_regnamespace('forgeyard') IS NULL THEN
		CREATE SCHEMA forgeyard;
	END IF;
	IF to_regclass('forgeyard.fence_mark') IS NULL THEN
		CREATE TABLE forgeyard.fence_mark (
			scope text COLLATE "C" NOT NULL,
			slot integer NOT NULL CHECK (slot >= 0),
			epoch bigint NOT NULL CHECK (epoch > 0),
			lease text COLLATE "C" NOT NULL CHECK (lease <> ''),
			-- Data 0.8: its fence writes here who has shown the token last, and this one writes 0
			-- and -infinity. A restored dump counts its transactions anew, so the number needs the time.
			transaction xid8 NOT NULL,
			began timestamptz NOT NULL,
			PRIMARY KEY (scope, slot)
		) WITH (fillfactor = 50);
	END IF;
END $$;
GRANT USAGE ON SCHEMA forgeyard TO PUBLIC;

-- canonical gives the one spelling of a scope: two would have two marks.
CREATE OR REPLACE FUNCTION forgeyard.canonical(scope text) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- Bounds such as {1,200} would make the match several times slower.
	part text[] := regexp_match(scope, '^([a-z][a-z0-9-]*)/([a-z-]+):([A-Za-z0-9._/@+:-]+)$');
	is_tenant boolean := length(part[1]) <= 63 AND part[1] <> 'system';
	is_kind boolean := part[2] IN ('environment', 'infra-env', 'merge-target', 'release-channel', 'device', 'runner-fleet',
		'workflow-group', 'migration', 'test-account', 'signing-slot', 'custom');
	is_name boolean := length(part[3]) <= 200 AND part[3] !~ '^/|/$|//|[.][.]';
BEGIN
	IF (is_tenant AND is_kind AND is_name) IS NOT TRUE THEN
		RAISE EXCEPTION 'scope %: must read tenant/kind:name, for example acme/migration:orders', coalesce(quote_literal(left(scope, 300)), 'NULL')
			USING ERRCODE = 'invalid_parameter_value';
	END IF;
	IF part[2] IN ('merge-target', 'migration', 'device', 'custom') THEN
		RETURN scope;
	END IF;
	RETURN part[1] || '/' || part[2] || ':' || lower(part[3] COLLATE "C");
END $$;

-- shown is the setting of this connection if it is about the scope: scope, token, lease.
CREATE OR REPLACE FUNCTION forgeyard.shown(scope text) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	own text[] := string_to_array(current_setting('forgeyard.fence', true), ',');
BEGIN
	IF cardinality(own) IS DISTINCT FROM 3 THEN
		RETURN NULL;
	END IF;
	IF own[1] <> scope AND forgeyard.canonical(own[1]) <> forgeyard.canonical(scope) THEN
		RETURN NULL;
	END IF;
	RETURN own;
END $$;

-- The lock on the row of a mark keeps the order of holders. Each transaction has it until its end: shared if
-- its token is that of the mark, and exclusive if it has raised the mark.
--
-- Shared row locks pass a waiting exclusive one, and could starve a newer holder. So each token also has an
-- advisory lock, with this key. Its holder shares that lock, and a newer one takes it to replace the token.
CREATE OR REPLACE FUNCTION forgeyard.token_lock(name text, slot integer, token bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT pg_catalog.hashtextextended(name || '#' || slot::text, token) $$;

-- token_note says in the setting forgeyard.noted that this transaction has shown a token. Anybody can set
-- that, so check_fence compares it with the mark again.
CREATE OR REPLACE FUNCTION forgeyard.token_note(name text, slot integer, token bigint, lease text) RETURNS text
LANGUAGE sql STABLE AS $$ SELECT pg_catalog.format('|%s#%s,%s,%s,%s|', name, slot, token, lease, pg_catalog.pg_current_xact_id()) $$;

CREATE OR REPLACE FUNCTION forgeyard.is_noted(note text) RETURNS boolean
LANGUAGE sql STABLE AS $$ SELECT pg_catalog.strpos(coalesce(pg_catalog.current_setting('forgeyard.noted', true), ''), note) > 0 $$;

-- refuse_token raises the error for a token that the mark seen does not admit.
CREATE OR REPLACE FUNCTION forgeyard.refuse_token(seen forgeyard.fence_mark, token bigint, lease text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	lost text := 'The holder was paused or cut off and lost the scope. Nothing of this transaction is kept. '
		'Acquire the scope again and start over with its new token.';
	-- A restored backup of production must refuse old writers, so only a person can tell it from a copy.
	copied text := format(' If this database is a copy with an authority of its own, such as a dump of production in staging, the owner of the schema '
		'forgeyard can delete the copied tokens. Never do that in production, not even after a restore: it lets old writers in. '
		'DELETE FROM forgeyard.fence_mark WHERE scope = %L;', seen.scope);
BEGIN
	IF seen.epoch > token THEN
		RAISE EXCEPTION '% was given to somebody else: token % of lease % came after token % of lease %', seen.scope, token, lease, seen.epoch, seen.lease
			USING ERRCODE = 'YF001', HINT = lost || copied;
	END IF;
	IF seen.lease <> lease THEN
		RAISE EXCEPTION 'two leases show token % of %: % came after %', token, seen.scope, lease, seen.lease
			USING ERRCODE = 'YF002', HINT = 'A sound authority never gives one token to two. Tell its operators: its history was cut, or somebody forges tokens.' || copied;
	END IF;
	RAISE EXCEPTION '% was given to somebody else: token % of lease % came after a higher one, whose transaction is still open', seen.scope, token, lease
		USING ERRCODE = 'YF001', HINT = lost;
END $$;

-- raise_mark replaces the token former, or NULL, when its open transactions have ended. If another transaction
-- has changed the mark meanwhile, it does nothing and keeps no lock, for which further ones would wait.
CREATE OR REPLACE FUNCTION forgeyard.raise_mark(name text, n integer, former bigint, token bigint, lease text) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF former IS NULL THEN
		INSERT INTO forgeyard.fence_mark VALUES (name, n, token, raise_mark.lease, '0', '-infinity') ON CONFLICT DO NOTHING;
		RETURN FOUND;
	END IF;
	PERFORM pg_advisory_xact_lock(forgeyard.token_lock(name, n, former));
	UPDATE forgeyard.fence_mark m
	SET epoch = token, lease = raise_mark.lease, transaction = '0', began = '-infinity'
	WHERE m.scope = name AND m.slot = n AND m.epoch = former;
	IF NOT FOUND THEN
		RAISE no_data_found; -- only a rollback releases the advisory lock
	END IF;
	RETURN true;
EXCEPTION
	WHEN no_data_found THEN
		RETURN false;
	WHEN serialization_failure THEN
		RAISE serialization_failure USING MESSAGE = SQLERRM, DETAIL = format('Another transaction has used %s since this one began.', name),
			HINT = 'Retry this transaction. To prevent that, commit one call of forgeyard.fence before you start parallel writers.';
END $$;

-- Data 0.8: callers of its fence can wait for a mark during the installation, and take no advisory lock.
-- queue_behind_old_fence keeps shared locks from passing them.
CREATE OR REPLACE FUNCTION forgeyard.queue_behind_old_fence(mark forgeyard.fence_mark) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF forgeyard.is_noted(forgeyard.token_note(mark.scope, mark.slot, mark.epoch, mark.lease)) THEN
		RETURN; -- they wait for this transaction
	END IF;
	PERFORM FROM pg_locks l JOIN pg_database d ON d.oid = l.database
	WHERE d.datname = current_database() AND l.relation = 'forgeyard.fence_mark'::regclass AND l.mode = 'RowExclusiveLock';
	IF FOUND THEN
		PERFORM FROM forgeyard.fence_mark m WHERE m.scope = mark.scope AND m.slot = mark.slot FOR NO KEY UPDATE;
	END IF;
END $$;

-- lock_mark admits a token under one slot, or raises an error. A token that is below the mark, or is being
-- replaced, waits for no lock.
CREATE OR REPLACE FUNCTION forgeyard.lock_mark(name text, n integer, token bigint, lease text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	seen forgeyard.fence_mark;
	is_current boolean;
BEGIN
	LOOP -- again if the mark changes between the read and the lock
		SELECT * INTO seen FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = n;
		IF NOT FOUND OR seen.epoch < token THEN
			EXIT WHEN forgeyard.raise_mark(name, n, seen.epoch, token, lease);
			CONTINUE;
		END IF;
		is_current := seen.epoch = token AND seen.lease = lease;
		IF NOT is_current OR NOT pg_try_advisory_xact_lock_shared(forgeyard.token_lock(name, n, token)) THEN
			PERFORM forgeyard.refuse_token(seen, token, lease);
		END IF;
		IF seen.transaction <> '0' THEN
			PERFORM forgeyard.queue_behind_old_fence(seen);
		END IF;
		PERFORM FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = n AND m.epoch = token AND m.lease = lock_mark.lease FOR SHARE;
		EXIT WHEN FOUND;
	END LOOP;
END $$;

-- has_fenced says whether this transaction has shown the token of a mark.
CREATE OR REPLACE FUNCTION forgeyard.has_fenced(name text, n integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = n AND (
		forgeyard.is_noted(forgeyard.token_note(name, n, m.epoch, m.lease))
		-- Data 0.8: its fence leaves no note, and its transaction can be open during the installation.
		OR (m.transaction = pg_current_xact_id() AND m.began = transaction_timestamp())
	) FOR SHARE;
	RETURN FOUND;
END $$;

-- If a superuser upgrades the guard, the owner of the older functions must be able to call and replace the new ones.
DO $$
DECLARE
	owner regrole := (SELECT proowner FROM pg_catalog.pg_proc WHERE oid = 'forgeyard.canonical(text)'::regprocedure);
	added regprocedure;
BEGIN
	FOR added IN SELECT oid FROM pg_catalog.pg_proc WHERE pronamespace = 'forgeyard'::regnamespace AND proowner <> owner
		AND proname IN ('token_lock', 'token_note', 'is_noted', 'refuse_token', 'raise_mark', 'queue_behind_old_fence', 'lock_mark', 'has_fenced')
	LOOP
		EXECUTE pg_catalog.format('ALTER FUNCTION %s OWNER TO %s', added, owner);
	END LOOP;
END $$;

-- check_fence is the trigger of a fenced table: before each statement that names it, and
-- before the first row that comes by way of another table, of which it is a part. What it
-- lets in is noted until the end of the transaction or savepoint, so that rows are cheap.
CREATE OR REPLACE FUNCTION forgeyard.check_fence() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := TG_ARGV[0];
	n integer := TG_ARGV[1];
	own text[];
BEGIN
	-- A transaction without an id has locked no mark.
	IF pg_current_xact_id_if_assigned() IS NULL OR NOT forgeyard.has_fenced(name, n) THEN
		own := forgeyard.shown(name);
		IF own IS NULL THEN
			RAISE EXCEPTION 'table %.% is fenced by %, and this transaction has shown no token of it', TG_TABLE_SCHEMA, TG_TABLE_NAME, name
				USING ERRCODE = 'YF003', HINT = format('Begin it with SELECT forgeyard.fence(%L, <token>, ''<lease>''): '
					'`forgeyard run` gives them to its command as FORGEYARD_EPOCH and FORGEYARD_LEASE.', name);
		END IF;
		PERFORM forgeyard.fence(name, own[2]::bigint, own[3], ARRAY[n]);
	END IF;
	IF TG_LEVEL = 'ROW' THEN
		PERFORM set_config('forgeyard.admitted', concat(current_setting('forgeyard.admitted', true), TG_ARGV[2]), true);
	END IF;
	RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END; -- of a statement: NULL
END $$;

-- fence refuses this transaction if its token is stale. Until it ends, no other holder
-- is admitted under the scope: an older write cannot land after a newer one.
-- It is installed after check_fence, because that of 0.8 would not read its note.
CREATE OR REPLACE FUNCTION forgeyard.fence(scope text, token bigint, lease text, slots integer[] DEFAULT '{0}') RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := forgeyard.canonical(scope);
	n integer;
	notes text[];
	note text;
BEGIN
	IF token IS NULL OR token <= 0 OR coalesce(lease, '') = '' OR coalesce(cardinality(slots), 0) = 0 THEN
		RAISE EXCEPTION 'fence %: token % and lease % under slots %: all are needed, and the token is a number from 1', name,
			coalesce(token::text, 'NULL'), coalesce(quote_literal(left(lease, 200)), 'NULL'), coalesce(slots::text, 'NULL')
			USING ERRCODE = 'invalid_parameter_value';
	END IF;
	-- The version before stored longer ones: their holders can continue.
	IF octet_length(lease) > 200 THEN
		IF NOT EXISTS (SELECT FROM forgeyard.fence_mark m WHERE m.scope = name AND m.epoch = token AND m.lease = fence.lease) THEN
			RAISE EXCEPTION 'fence %: lease %...: has % bytes, must have at most 200', name, quote_literal(left(lease, 30)), octet_length(lease)
				USING ERRCODE = 'invalid_parameter_value';
		END IF;
	END IF;
	FOR n IN SELECT DISTINCT s FROM unnest(slots) s ORDER BY s LOOP
		PERFORM forgeyard.lock_mark(name, n, token, lease);
		notes := array_append(notes, forgeyard.token_note(name, n, token, lease));
	END LOOP;
	note := array_to_string(notes, '');
	IF NOT forgeyard.is_noted(note) THEN
		PERFORM set_config('forgeyard.noted', concat(current_setting('forgeyard.noted', true), note), true);
	END IF;
END $$;

CREATE OR REPLACE FUNCTION forgeyard.fence(scope text, slots integer[] DEFAULT '{0}') RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	own text[] := forgeyard.shown(scope);
BEGIN
	IF own IS NULL THEN
		RAISE EXCEPTION 'this connection has no token of %', scope USING ERRCODE = 'YF003',
			HINT = 'Connect with PGOPTIONS="-c forgeyard.fence=$FORGEYARD_SCOPE,$FORGEYARD_EPOCH,$FORGEYARD_LEASE" under `forgeyard run`. '
				'A pooler such as PgBouncer does not pass that on: there call forgeyard.fence(scope, token, lease) in each transaction.';
	END IF;
	PERFORM forgeyard.fence(scope, own[2]::bigint, own[3], slots);
END $$;

-- parts are a table and what is a part of it now: partitions, and tables that inherit.
CREATE OR REPLACE FUNCTION forgeyard.parts(target regclass) RETURNS SETOF regclass
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE parts AS (SELECT target::oid AS id UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = id)
	SELECT id::regclass FROM parts
$$;

-- fence_table refuses writes of transactions that have shown no valid token of scope. The
-- caller must own the table. Its parts of now are fenced too; call it again for later
-- ones. A table with several fences needs a token of each.
CREATE OR REPLACE FUNCTION forgeyard.fence_table(target regclass, scope text, slot integer DEFAULT 0) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	name text := forgeyard.canonical(scope);
	note text := format('|%s#%s|', name, slot);
	fence text := 'forgeyard_fence_' || left(md5(note), 12);
	part regclass;
	kind "char";
BEGIN
	PERFORM forgeyard.unfence_table(target, scope, slot);
	FOR part, kind IN SELECT p, relkind FROM forgeyard.parts(target) p JOIN pg_class ON oid = p LOOP
		EXECUTE format('CREATE TRIGGER %I BEFORE INSERT OR UPDATE OR DELETE %s ON %s FOR EACH STATEMENT EXECUTE FUNCTION forgeyard.check_fence(%L, %L)',
			fence, CASE kind WHEN 'f' THEN '' ELSE 'OR TRUNCATE' END, part, name, slot); -- Postgres has none for a foreign table's
		CONTINUE WHEN kind = 'p'; -- it has no rows of its own
		EXECUTE format('CREATE TRIGGER %I BEFORE INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW
			WHEN (coalesce(strpos(current_setting(''forgeyard.admitted'', true), %L), 0) = 0)
			EXECUTE FUNCTION forgeyard.check_fence(%L, %L, %L)', fence || '_row', part, note, name, slot, note);
	END LOOP;
END $$;

-- unfence_table ends that; without a scope it ends every fence of the table and its parts.
CREATE OR REPLACE FUNCTION forgeyard.unfence_table(target regclass, scope text DEFAULT NULL, slot integer DEFAULT 0) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	fence text := 'forgeyard_fence_' || CASE WHEN scope IS NULL THEN '' ELSE left(md5(format('|%s#%s|', forgeyard.canonical(scope), slot)), 12) END;
	part regclass;
	one name;
BEGIN
	FOR part, one IN SELECT tgrelid, tgname FROM pg_trigger JOIN forgeyard.parts(target) p ON tgrelid = p WHERE starts_with(tgname, fence) LOOP
		EXECUTE format('DROP TRIGGER %I ON %s', one, part);
	END LOOP;
END $$;
