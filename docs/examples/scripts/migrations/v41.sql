CALL migrate_from(40);
ALTER TABLE orders ADD COLUMN note text;
