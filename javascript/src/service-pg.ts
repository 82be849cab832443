// A service's transaction on a pool of pg. Its own statements share the round trips of BEGIN and COMMIT.
import { type Database, type DatabasePool, guarded } from "./database.js";
import { LONGEST } from "./deadline.js";
import { OncemQError, WENT_ON } from "./errors.js";
import { ABORTED, type Attempt, type Body, type OpenTransaction, type Transact } from "./service-attempt.js";
import { StreamWatch } from "./service-stream.js";
import { isClosed, sqlState } from "./sql-errors.js";
import { borrow, firstAnswer, limited, type Loan, READ_ONLY, rollBack, SILENCE_MS } from "./sql-pool.js";
import { queryOf, type Statement, WAIT_FOR_DISK } from "./sql-query.js";

/**
 * The server's own limits in ms, with 0 for none. They end a transaction that its client has given up. Only Linux is
 * sure to check the socket.
 */
const SERVER_LIMITS = `SELECT name, setting, pg_backend_pid() AS pid FROM pg_settings
  WHERE name IN ('idle_in_transaction_session_timeout', 'statement_timeout')
  OR name = 'client_connection_check_interval' AND version() LIKE '%linux%'`;
const MARGIN_MS = 5000;
const CHECK_SOCKET_MS = 250;
/** It makes the commit wait for the disk. It returns a row if that also waits for a standby, and would warn if not. */
const BEFORE_COMMIT = `SELECT 1 WHERE CASE WHEN ${WAIT_FOR_DISK} THEN current_setting('synchronous_standby_names') > ''
  AND current_setting('synchronous_commit') IN ('on', 'remote_apply')
  AND current_setting('client_min_messages') <> 'error' END`;
/** A rollback may wait behind a statement that the program has given up. After this time, the connection is closed. */
const ROLLBACK_MS = 1000;

/** Returns those of the server's limits that a transaction with that timeout must lower, with their new values. */
export function limitsToSet(server: Record<string, number>, timeout: number): [string, number][] {
  return Object.entries(server).flatMap(([name, own]) => {
    const ms = name === "client_connection_check_interval" ? CHECK_SOCKET_MS : Math.min(timeout + MARGIN_MS, LONGEST);
    return own > 0 && own <= ms ? [] : [[name, ms]];
  });
}

/** When an attempt ends early, this closes its connection, so nothing that the function does later can commit. */
export function transactIn(pool: DatabasePool): Transact {
  let server: Record<string, number> | undefined;
  /** A pooler makes up its process IDs. With one of those, Knex could cancel another session's statement. */
  let hasTrueIds = false;
  // By default the server keeps the locks of a client that is cut off, or that leaves while a statement runs.
  const begin = async ({ db, batch }: Loan, { ended, opening, rules: { timeout, level } }: Attempt) => {
    if (!server) {
      const { rows } = await limited(db.query(SERVER_LIMITS), SILENCE_MS, ended);
      server = Object.fromEntries<number>(rows.map(({ name, setting }) => [name, Number(setting)]));
      hasTrueIds = rows[0].pid === db.processID;
    }
    const script = [level ? `BEGIN ISOLATION LEVEL ${level}` : "BEGIN"];
    for (const [name, ms] of limitsToSet(server, timeout)) script.push(`SET LOCAL ${name} = ${ms}`);
    const first = batch.canShare ? opening?.() : undefined;
    if (first) for (const text of script) batch.hold(() => ({ text }));
    const { rows } = await firstAnswer(pool, batch.run(first?.text ?? script.join("; "), first?.values), ended);
    first?.onRows?.(rows);
  };
  const transact = async (attempt: Attempt, body: Body, others: number): Promise<void> => {
    const { ended } = attempt;
    const loan = await borrow(pool, ended);
    try {
      await begin(loan, attempt);
    } catch (error) {
      loan.giveBack(false);
      // The pool may not have noticed yet that the server has closed its connections.
      if ((loan.isLost || isClosed(error)) && others > 0 && !ended.passed) return transact(attempt, body, others - 1);
      throw error;
    }
    let isReusable = false;
    try {
      await ended.race(body(open(loan, attempt, hasTrueIds)));
      await commit(loan, attempt);
      isReusable = true;
    } catch (error) {
      const mayAnswer = attempt.stage !== "begin" && !ended.passed && sqlState(error) !== READ_ONLY;
      attempt.limit(Infinity); // a wait for the rollback must not replace the error
      isReusable = mayAnswer && await rollBack(loan, ROLLBACK_MS);
      attempt.hasOutage ||= loan.isLost;
      throw error;
    } finally {
      loan.giveBack(isReusable);
    }
  };
  return (attempt, body) => transact(attempt, body, pool.totalCount);
}

function open({ db, batch }: Loan, attempt: Attempt, hasTrueId: boolean): OpenTransaction {
  // Under a savepoint a program can recover from a failed send, and so must get the error from that call.
  let mayHold = batch.canShare;
  const hold = (make?: () => Statement) => {
    if (mayHold && make) batch.hold(make);
    return mayHold;
  };
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- as in the types of pg
  const query = (...args: any[]): unknown => {
    if (typeof args[0]?.submit === "function") {
      mayHold = false; // a send behind a stream hangs, which must not depend on how many there are
      if (!batch.isEmpty) attempt.track(batch.run("SELECT")).catch(() => {}); // the stream then fails too
      new StreamWatch(args[0], (stream) => attempt.noteStream(stream));
      return Reflect.apply(db.query, db, args);
    }
    if (/savepoint/i.test(args[0]?.text ?? args[0])) mayHold = false;
    const callback = typeof args.at(-1) === "function" && args.pop();
    const tracked = attempt.track(batch.query(args[0], args[1]));
    return callback ? void tracked.then((rows) => callback(null, rows), callback) : tracked;
  };
  const lent = { query, processID: hasTrueId ? db.processID : undefined } as Database;
  return {
    query: Object.assign(queryOf((text, values) => attempt.track(batch.run(text, values))), { hold }),
    lend: (work) => guarded(lent, work),
  };
}

/** It leaves the attempt's stage at "commit" only if that may have succeeded. */
async function commit(loan: Loan, attempt: Attempt): Promise<void> {
  const { batch, db } = loan;
  const { ended } = attempt;
  let waitsForStandby = false;
  if (loan.isLost) await db.query("SELECT"); // it throws, and the outcome is known
  attempt.beginCommit();
  if (attempt.hasSent) batch.hold(() => ({ text: BEFORE_COMMIT, onRows: (rows) => waitsForStandby = rows.length > 0 }));
  try {
    if (await ended.race(loan.commit()) === "COMMIT") {
      attempt.isOnStandby = waitsForStandby && batch.canShare;
      return;
    }
  } catch (error) {
    // A transaction that is still open, but aborted, proves that the server has skipped the COMMIT.
    const isSkipped = sqlState(error) && await limited(db.query("SELECT"), SILENCE_MS, ended)
      .then(() => false, (state) => sqlState(state) === ABORTED);
    if (isSkipped) attempt.stage = "check";
    throw error;
  }
  attempt.stage = "check";
  throw new OncemQError(WENT_ON);
}
