// Keeps a table that the program has not named out of generated migrations.

/**
 * Returns a statement that creates the table, moves it to a schema of its own, and leaves a view in its place. Its
 * query of pg_type takes a new lock, without which to_regclass could miss what another process has just created.
 */
export function shelter(table: string, statements: string[]): string {
  return `DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('${table}')) THEN RETURN; END IF;
IF to_regnamespace(home) IS NULL THEN BEGIN
EXECUTE 'CREATE SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RAISE insufficient_privilege USING MESSAGE = 'cannot create the schema ' ||
home || ', which keeps ${table} out of generated migrations. Create it for this user, or name the table yourself';
END; END IF;
IF to_regclass(home || '.${table}') IS NULL THEN
${statements.join(";\n")};
EXECUTE 'ALTER TABLE ${table} SET SCHEMA ' || home;
END IF;
EXECUTE 'CREATE VIEW ${table} AS TABLE ' || home || '.${table}';
END $$`;
}
