CREATE TABLE schema_version (version int PRIMARY KEY);
INSERT INTO schema_version VALUES (40);
CREATE PROCEDURE migrate_from(expected int) LANGUAGE plpgsql AS $$
BEGIN
  UPDATE schema_version SET version = expected + 1 WHERE version = expected;
  IF NOT FOUND THEN
    RAISE 'the schema has version %, not %', (SELECT version FROM schema_version), expected;
  END IF;
END $$;
