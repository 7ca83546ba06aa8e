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
-- 40001: the transaction has begun to read before the last commit of the holder
-- before. Retry it.

-- Two installers at once would fail on each other's catalogue rows.
DO $$ BEGIN PERFORM pg_advisory_xact_lock(hashtext('forgeyard.fence')); END $$;

DO $$
DECLARE
	reader text;
BEGIN
	IF to_regnamespace('forgeyard') IS NULL THEN
		CREATE SCHEMA forgeyard;
	END IF;
	IF to_regclass('forgeyard.fence_mark') IS NULL THEN
		CREATE TABLE forgeyard.fence_mark (
			scope text COLLATE "C" NOT NULL,
			slot integer NOT NULL CHECK (slot >= 0),
			epoch bigint NOT NULL CHECK (epoch > 0),
			lease text COLLATE "C" NOT NULL CHECK (lease <> ''),
			-- Who has raised the mark. A restored dump counts its transactions anew, so the number needs the time.
			transaction xid8 NOT NULL,
			began timestamptz NOT NULL,
			-- Two more columns are added below, for new and upgraded databases alike.
			PRIMARY KEY (scope, slot)
		) WITH (fillfactor = 50);
	END IF;
	IF to_regclass('forgeyard.fence_writer') IS NULL THEN
		-- The last transaction of each connection that has shown the token of a mark.
		CREATE TABLE forgeyard.fence_writer (
			scope text COLLATE "C" NOT NULL,
			slot integer NOT NULL,
			-- A row without a writer conflicts with all rows of its mark. It is a probe, and is never committed.
			writer integer,
			transaction xid8,
			began timestamptz,
			EXCLUDE USING gist (
				int8range(hashtextextended(scope, slot), hashtextextended(scope, slot), '[]') WITH &&,
				int4range(writer, writer, '[]') WITH &&)
		) WITH (fillfactor = 20);
		-- Under SERIALIZABLE, probes in this index would make the handovers of unrelated scopes fail each other.
		CREATE UNIQUE INDEX ON forgeyard.fence_writer (scope, slot, writer) WHERE writer IS NOT NULL;
		-- Otherwise a publication of all tables would refuse each update.
		ALTER TABLE forgeyard.fence_writer REPLICA IDENTITY FULL;
		-- A ring of the last retired tokens, and its position.
		FOR i IN 0..15 LOOP
			EXECUTE format('CREATE SEQUENCE forgeyard.retired_%s MINVALUE -9223372036854775808', i);
		END LOOP;
		CREATE SEQUENCE forgeyard.retired_position MINVALUE 0 MAXVALUE 15 CYCLE;
		-- pg_dump fails for a role that cannot read one of these.
		FOR reader IN
			SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END FROM pg_catalog.pg_class, aclexplode(relacl)
			WHERE oid = 'forgeyard.fence_mark'::regclass AND privilege_type = 'SELECT'
		LOOP
			EXECUTE format('GRANT SELECT ON forgeyard.fence_writer, forgeyard.retired_position TO %s', reader);
			FOR i IN 0..15 LOOP
				EXECUTE format('GRANT SELECT ON forgeyard.retired_%s TO %s', i, reader);
			END LOOP;
		END LOOP;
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

-- Three rules protect each slot of a scope.
--
-- Order. Each token has an advisory lock. A transaction shares the lock of its token until it ends, and a newer holder
-- takes that lock exclusively to raise the mark. While it waits, the older holder gets no further share.
--
-- Snapshots. Postgres takes a snapshot before a statement waits, so the snapshot can lack the commit that the statement
-- has waited for. Each transaction therefore records itself, in the mark if it raises it, and otherwise in the row of its
-- connection in fence_writer. A newer holder fails unless its snapshot has all these transactions. No two open
-- transactions lock the same row, so they run in parallel and need no multixact.
--
-- Retries. That failure rolls back the new mark, and a busy older holder could fail each retry too. So the newer holder
-- first retires the older token in a sequence, which no rollback undoes.

-- token_key is the key of a token's advisory lock. Data 0.9: its fence uses the same keys.
CREATE OR REPLACE FUNCTION forgeyard.token_key(name text, slot integer, token bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$ SELECT pg_catalog.hashtextextended(name || '#' || slot::text, token) $$;

-- keeps_snapshot says whether all statements of this transaction read with the snapshot of the first.
CREATE OR REPLACE FUNCTION forgeyard.keeps_snapshot() RETURNS boolean
LANGUAGE sql STABLE AS $$ SELECT pg_catalog.current_setting('transaction_isolation') IN ('repeatable read', 'serializable') $$;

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
	RAISE EXCEPTION '% was given to somebody else: token % of lease % came after a higher one, whose transaction is still open or is being retried', seen.scope, token, lease
		USING ERRCODE = 'YF001', HINT = lost;
END $$;

CREATE OR REPLACE FUNCTION forgeyard.is_retired(key bigint) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM generate_series(0, 15) i WHERE pg_sequence_last_value(format('forgeyard.retired_%s', i)::regclass) = key)
$$;

-- refuse_snapshot retires the token former, and fails a transaction that has begun to read too early.
CREATE OR REPLACE FUNCTION forgeyard.refuse_snapshot(name text, n integer, former bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	key bigint := forgeyard.token_key(name, n, former);
BEGIN
	IF former IS NOT NULL AND NOT forgeyard.is_retired(key) THEN
		PERFORM setval(format('forgeyard.retired_%s', nextval('forgeyard.retired_position'))::regclass, key);
	END IF;
	RAISE serialization_failure USING MESSAGE = format('could not serialize access: another transaction has used %s since this one began to read', name),
		HINT = 'Retry this transaction. To prevent that, commit one call of forgeyard.fence under READ COMMITTED as the first step '
			'of each holder, before you start parallel writers.';
END $$;

-- hand_over is the trigger of a mark that gets another token. It waits for the open transactions of the older token,
-- and moves their records into the mark. Above READ COMMITTED, it also checks the snapshot.
-- Data 0.8: it is a trigger, because that fence takes no advisory lock, and a call of it can outlast the installation.
CREATE OR REPLACE FUNCTION forgeyard.hand_over() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	probe tid;
	reads_since timestamptz := CASE
		WHEN forgeyard.keeps_snapshot() THEN transaction_timestamp()
		WHEN pg_trigger_depth() > 1 THEN statement_timestamp() -- a write to a fenced table
		ELSE 'infinity' -- a call of fence: the next statement takes a new snapshot
	END;
BEGIN
	PERFORM pg_advisory_xact_lock(forgeyard.token_key(OLD.scope, OLD.slot, OLD.epoch));
	-- Data 0.9: its transactions leave no record, so only a snapshot from after the installation surely has them.
	IF forgeyard.is_installed_since(reads_since) THEN
		PERFORM forgeyard.refuse_snapshot(OLD.scope, OLD.slot, OLD.epoch);
	END IF;
	BEGIN
		-- Above READ COMMITTED, this fails on a row that was updated since the snapshot.
		WITH ended AS (
			DELETE FROM forgeyard.fence_writer w WHERE w.scope = OLD.scope AND w.slot = OLD.slot AND w.writer IS NOT NULL
			RETURNING w.transaction
		)
		SELECT array_agg(transaction) || OLD.transaction INTO NEW.former_transactions FROM ended;
		IF forgeyard.keeps_snapshot() THEN
			-- No query sees a row that was inserted since the snapshot, but a constraint does.
			INSERT INTO forgeyard.fence_writer VALUES (OLD.scope, OLD.slot) RETURNING ctid INTO probe;
			DELETE FROM forgeyard.fence_writer WHERE ctid = probe;
		END IF;
	EXCEPTION WHEN serialization_failure OR exclusion_violation THEN
		PERFORM forgeyard.refuse_snapshot(OLD.scope, OLD.slot, OLD.epoch);
	END;
	NEW.former_epoch := OLD.epoch;
	RETURN NEW;
END $$;

-- raise_mark replaces the token former, or NULL, when its open transactions have ended. If another transaction
-- has changed the mark meanwhile, it does nothing and keeps no lock, for which further ones would wait.
CREATE OR REPLACE FUNCTION forgeyard.raise_mark(name text, n integer, former bigint, token bigint, lease text) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF former IS NULL THEN
		INSERT INTO forgeyard.fence_mark VALUES (name, n, token, raise_mark.lease, pg_current_xact_id(), transaction_timestamp())
		ON CONFLICT DO NOTHING;
		RETURN FOUND;
	END IF;
	-- hand_over takes this lock too, but only after the row. A transaction that waits here has not locked the row.
	PERFORM pg_advisory_xact_lock(forgeyard.token_key(name, n, former));
	UPDATE forgeyard.fence_mark m
	SET epoch = token, lease = raise_mark.lease, transaction = pg_current_xact_id(), began = transaction_timestamp()
	WHERE m.scope = name AND m.slot = n AND m.epoch = former;
	IF NOT FOUND THEN
		RAISE no_data_found; -- only a rollback releases the advisory lock
	END IF;
	RETURN true;
EXCEPTION
	WHEN no_data_found THEN
		RETURN false;
	WHEN serialization_failure THEN
		PERFORM forgeyard.refuse_snapshot(name, n, NULL); -- for its hint
END $$;

-- claim_writer returns a number that no other open transaction has. It is the process number of this connection, which
-- Postgres reuses, so a mark has only about max_connections rows in fence_writer.
CREATE OR REPLACE FUNCTION forgeyard.claim_writer() RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	process_numbers constant integer := 262144; -- the most that Postgres has
	writer integer := nullif(current_setting('forgeyard.writer', true), '');
BEGIN
	IF writer IS NULL THEN -- pg_locks is slow, so a connection reads it once
		SELECT split_part(virtualtransaction, '/', 1) INTO STRICT writer FROM pg_locks WHERE pid = pg_backend_pid() LIMIT 1;
		PERFORM set_config('forgeyard.writer', writer::text, false);
	END IF;
	-- A prepared transaction keeps its number while the connection goes on.
	WHILE NOT pg_try_advisory_xact_lock(hashtextextended('forgeyard.writer', writer)) LOOP
		writer := writer + process_numbers;
	END LOOP;
	RETURN writer;
END $$;

-- record_writer writes this transaction into the row of its connection.
CREATE OR REPLACE FUNCTION forgeyard.record_writer(name text, n integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	own integer := forgeyard.claim_writer();
	place tid := nullif(current_setting('forgeyard.writer_row', true), '');
BEGIN
	-- While another transaction stays open, Postgres keeps each version of the row. A search by its key would read them all.
	UPDATE forgeyard.fence_writer w SET transaction = pg_current_xact_id(), began = transaction_timestamp()
	WHERE w.ctid = place AND w.scope = name AND w.slot = n AND w.writer = own
		AND (w.transaction, w.began) <> (pg_current_xact_id(), transaction_timestamp())
	RETURNING w.ctid INTO place;
	IF NOT FOUND THEN
		INSERT INTO forgeyard.fence_writer AS w VALUES (name, n, own, pg_current_xact_id(), transaction_timestamp())
		ON CONFLICT (scope, slot, writer) WHERE writer IS NOT NULL
		DO UPDATE SET transaction = excluded.transaction, began = excluded.began
		WHERE (w.transaction, w.began) <> (excluded.transaction, excluded.began)
		RETURNING w.ctid INTO place;
	END IF;
	IF FOUND THEN
		PERFORM set_config('forgeyard.writer_row', place::text, false);
	END IF;
END $$;

-- lock_mark admits a token under one slot, or raises an error. A token that is below the mark, or is being
-- replaced, waits for no lock.
CREATE OR REPLACE FUNCTION forgeyard.lock_mark(name text, n integer, token bigint, lease text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	seen forgeyard.fence_mark;
	is_current boolean;
	is_contested boolean;
BEGIN
	LOOP -- again if the mark changes between the read and the lock
		SELECT * INTO seen FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = n;
		IF NOT FOUND OR seen.epoch < token THEN
			CONTINUE WHEN NOT forgeyard.raise_mark(name, n, seen.epoch, token, lease);
			RETURN;
		END IF;
		is_current := seen.epoch = token AND seen.lease = lease;
		IF is_current AND seen.transaction = pg_current_xact_id() AND seen.began = transaction_timestamp() THEN
			RETURN; -- this transaction has raised the mark
		END IF;
		IF NOT is_current OR NOT pg_try_advisory_xact_lock_shared(forgeyard.token_key(name, n, token)) THEN
			PERFORM forgeyard.refuse_token(seen, token, lease);
		END IF;
		-- A raise that was rolled back leaves its id in xmax. Other marks need no search of the retired tokens.
		SELECT m.xmax NOT IN ('0', m.xmin) INTO is_contested FROM forgeyard.fence_mark m
		WHERE m.scope = name AND m.slot = n AND m.epoch = token AND m.lease = lock_mark.lease;
		EXIT WHEN FOUND;
	END LOOP;
	IF is_contested AND forgeyard.is_retired(forgeyard.token_key(name, n, token)) THEN
		PERFORM forgeyard.refuse_token(seen, token, lease);
	END IF;
	IF forgeyard.keeps_snapshot() THEN
		-- This fails if the mark has changed since the snapshot. FOR SHARE would too, but it needs a multixact.
		INSERT INTO forgeyard.fence_mark VALUES (seen.*) ON CONFLICT DO NOTHING;
	END IF;
	PERFORM forgeyard.record_writer(name, n);
END $$;

-- Data 0.9: a call of its fence can outlast the installation. It calls this before it admits the token of a mark, and so
-- records its transaction. Its function queue_behind_old_fence stays for the same calls.
CREATE OR REPLACE FUNCTION forgeyard.token_lock(name text, slot integer, token bigint) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM forgeyard.lock_mark(name, m.slot, token, m.lease) FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = token_lock.slot;
	RETURN forgeyard.token_key(name, slot, token);
END $$;

-- has_fenced says whether this transaction has shown the token of a mark.
CREATE OR REPLACE FUNCTION forgeyard.has_fenced(name text, n integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = n AND CASE
		WHEN forgeyard.is_noted(forgeyard.token_note(name, n, m.epoch, m.lease))
		-- An admitted transaction has this lock already. One that has forged its note must not escape the order.
		THEN pg_try_advisory_xact_lock_shared(forgeyard.token_key(name, n, m.epoch))
		-- Data 0.8: its fence leaves no note, and a call of it can outlast the installation.
		ELSE m.transaction = pg_current_xact_id() AND m.began = transaction_timestamp()
	END;
	RETURN FOUND;
END $$;

-- check_snapshot fails unless a snapshot has the last transactions of the holder before. One of them has raised the mark,
-- and so stands for all earlier holders.
CREATE OR REPLACE FUNCTION forgeyard.check_snapshot(name text, n integer, snapshot pg_snapshot) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	mark forgeyard.fence_mark;
BEGIN
	SELECT * INTO mark FROM forgeyard.fence_mark m WHERE m.scope = name AND m.slot = n;
	PERFORM FROM unnest(mark.former_transactions) former
	WHERE NOT pg_visible_in_snapshot(former, snapshot)
		AND former <> pg_current_xact_id()
		AND pg_visible_in_snapshot(former, pg_current_snapshot()); -- the numbers of a restored dump can lie in the future
	IF FOUND THEN
		PERFORM forgeyard.refuse_snapshot(name, n, mark.former_epoch);
	END IF;
END $$;

-- This runs in a new database, and over an older guard, whose check_fence is not STABLE.
-- Data 0.9: its transactions leave no record, so the installation waits for their end.
DO $$
DECLARE
	own_timeout text := current_setting('lock_timeout');
BEGIN
	IF (SELECT provolatile FROM pg_catalog.pg_proc WHERE oid = to_regprocedure('forgeyard.check_fence()')) = 's' THEN
		RETURN;
	END IF;
	-- New transactions of all scopes wait behind this lock, so each attempt is short.
	WHILE own_timeout = '0' LOOP
		BEGIN
			SET LOCAL lock_timeout = '3s';
			LOCK TABLE forgeyard.fence_mark;
			SET LOCAL lock_timeout = 0;
			EXIT;
		EXCEPTION WHEN lock_not_available THEN
			RAISE NOTICE 'the installation waits for the open transactions that use forgeyard.fence_mark: pg_locks lists them';
			PERFORM pg_sleep(3);
		END;
	END LOOP;
	LOCK TABLE forgeyard.fence_mark;
	IF to_regprocedure('forgeyard.is_installed_since(timestamptz)') IS NULL THEN
		-- The token that the mark has replaced, and the last transaction of each of its connections.
		ALTER TABLE forgeyard.fence_mark ADD former_epoch bigint, ADD former_transactions xid8[];
		CREATE TRIGGER hand_over BEFORE UPDATE ON forgeyard.fence_mark FOR EACH ROW WHEN (OLD.epoch <> NEW.epoch)
			EXECUTE FUNCTION forgeyard.hand_over();
		-- A bulk load can call fence under session_replication_role = replica.
		ALTER TABLE forgeyard.fence_mark ENABLE ALWAYS TRIGGER hand_over;
	END IF;
	-- The time is in a function, because an older snapshot would not see a row. This transaction is exempt, or a script
	-- that installs and then fences would fail in each retry.
	EXECUTE format('CREATE OR REPLACE FUNCTION forgeyard.is_installed_since(moment timestamptz) RETURNS boolean LANGUAGE sql
		AS $body$ SELECT to_timestamp(%s) BETWEEN moment AND clock_timestamp() AND pg_current_xact_id() <> %L $body$',
		extract(epoch FROM clock_timestamp()), pg_current_xact_id());
END $$;

-- If a superuser upgrades the guard, the owner of the older functions must be able to use and replace the new objects.
DO $$
DECLARE
	owner regrole := (SELECT proowner FROM pg_catalog.pg_proc WHERE oid = 'forgeyard.canonical(text)'::regprocedure);
	added text;
BEGIN
	FOR added IN
		SELECT 'FUNCTION ' || oid::regprocedure FROM pg_catalog.pg_proc
		WHERE pronamespace = 'forgeyard'::regnamespace AND proowner <> owner AND proname IN (
			'token_key', 'keeps_snapshot', 'token_note', 'is_noted', 'refuse_token', 'is_retired', 'refuse_snapshot', 'hand_over',
			'raise_mark', 'claim_writer', 'record_writer', 'lock_mark', 'token_lock', 'has_fenced', 'check_snapshot', 'is_installed_since')
		UNION ALL
		SELECT 'TABLE ' || oid::regclass FROM pg_catalog.pg_class
		WHERE relnamespace = 'forgeyard'::regnamespace AND relowner <> owner AND relname ~ '^(fence_writer|retired_([0-9]+|position))$'
	LOOP
		EXECUTE pg_catalog.format('ALTER %s OWNER TO %s', added, owner);
	END LOOP;
END $$;

-- check_fence is the trigger of a fenced table: before each statement that names it, and
-- before the first row that comes by way of another table, of which it is a part. What it
-- lets in is noted until the end of the transaction or savepoint, so that rows are cheap.
--
-- It is STABLE, so its own queries have the snapshot of the statement. The functions that it calls take new ones.
CREATE OR REPLACE FUNCTION forgeyard.check_fence() RETURNS trigger
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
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
	-- A statement that sees its own token in the mark has begun after the handover.
	PERFORM FROM forgeyard.fence_mark m
	WHERE m.scope = name AND m.slot = n AND forgeyard.is_noted(forgeyard.token_note(name, n, m.epoch, m.lease));
	IF NOT FOUND THEN
		PERFORM forgeyard.check_snapshot(name, n, pg_current_snapshot());
	END IF;
	IF TG_LEVEL = 'ROW' THEN
		PERFORM set_config('forgeyard.admitted', concat(current_setting('forgeyard.admitted', true), TG_ARGV[2]), true);
	END IF;
	RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END; -- of a statement: NULL
END $$;

-- fence refuses this transaction if its token is stale. Until it ends, no other holder
-- is admitted under the scope: an older write cannot land after a newer one.
--
-- A sequential scan would make a fence of many slots quadratic. Under SERIALIZABLE, it would also fail other scopes.
CREATE OR REPLACE FUNCTION forgeyard.fence(scope text, token bigint, lease text, slots integer[] DEFAULT '{0}') RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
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
