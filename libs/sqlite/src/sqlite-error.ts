/** The names of SQLite's primary result codes, by number: https://sqlite.org/rescode.html */
const NAMES = (
  'OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL EMPTY SCHEMA ' +
  'TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB'
).split(' ');
/** The one extended code that callers tell from its primary code. */
const CONSTRAINT_TRIGGER = 1811;

/** Returns an error whose `code` is the name of a result code, such as `SQLITE_BUSY`. */
export const sqliteError = (name: string, message: string): Error =>
  Object.assign(new Error(message), { code: `SQLITE_${name}` });

/** Runs a call of the driver, whose errors have result codes as numbers, and throws them as `sqliteError`. */
export const withNamedErrors = <Result>(call: () => Result): Result => {
  try {
    return call();
  } catch (error) {
    const { errcode, message } = error as Error & { errcode?: number };
    if (errcode === undefined) throw error;
    const isTrigger = errcode === CONSTRAINT_TRIGGER;
    throw sqliteError(isTrigger ? 'CONSTRAINT_TRIGGER' : (NAMES[errcode & 0xff] ?? 'ERROR'), message);
  }
};
