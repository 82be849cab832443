// Which database errors are not the fault of the message being handled. testdata/sql-errors.json has examples.

/** PostgreSQL's SQLSTATEs, and classes of them. */
const TRANSIENT = [
  "08", "28", "3D", "3F", // connection, login, missing database or schema
  "25006", "25P03", "25P04", // read-only; timeouts of the transaction
  "26000", "42P05", // behind a pooler, a prepared statement is missing or belongs to another client
  "40000", "40001", "40003", "40P01", // serialization failure, deadlock
  "42501", "42P01", "42703", // permission, missing table or column
  "53", "55", "57", "58", "72", // resources, locks, shutdown, I/O, snapshot too old
  "XX001", "XX002", // corruption
];

/** Returns whether a conflict or the database's state has caused the error. Query builders wrap that of pg. */
export function isTransient(error: unknown): boolean {
  const seen = new Set<unknown>();
  while (error && !seen.has(error)) {
    seen.add(error);
    const { code, severity, cause } = error as { code?: unknown; severity?: unknown; cause?: unknown };
    if (severity && typeof code === "string") return TRANSIENT.some((start) => code.startsWith(start));
    error = cause;
  }
  return false;
}
