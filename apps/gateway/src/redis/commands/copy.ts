import { CONTENT_TYPE_HEADER } from '#kernel';
import { copiedState, type CommandState } from '#maps';
import type { Reply } from '#redis';
import { COPY_ENTRY, RESTORE_ENTRY, encodeGuard, encodeOp, result, type Result } from '#wire';
import { CONDITION_FAILED, RedisError, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf, wordOf } from './arguments.js';
import { checked } from './checked-plan.js';
import { command, planOne, recordOf, unlessError, wait, type EntryPlan, type KeyedRecord } from './command.js';

const copied = unlessError(() => result.integer(1));

/** Plans writing a copy of an entry under a key, which must be free unless the copy replaces it. */
const planCopyOf = (state: CommandState, key: Buffer, replaces: boolean): EntryPlan => {
  const { value, dataType, contentType, expiresAt } = state;
  const records: KeyedRecord[] = [
    {
      key,
      value,
      ...(dataType !== '' && { op: encodeOp(RESTORE_ENTRY, [Buffer.from(dataType)]) }),
      ...(contentType !== null && { headers: [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(contentType) }] }),
    },
  ];
  if (expiresAt !== null) records.push(recordOf(key, 'pexpireat', [Buffer.from(String(expiresAt))]));
  if (!replaces) records.unshift({ key, op: encodeGuard([{ key, condition: { kind: 'absent' } }], records.length) });
  return {
    does: 'write',
    records,
    combine: (replies) =>
      replies[0].tag === 'error' && replies[0].value === CONDITION_FAILED ? result.integer(0) : copied(replies),
  };
};

interface CopyTarget {
  readonly database: number;
  readonly key: Buffer;
  readonly replaces: boolean;
}

/** Databases are separate logs, so the entry is read in one step and written in another. */
const copyToDatabase = async (source: Buffer, target: CopyTarget, session: RedisSession): Promise<Reply> => {
  const { server, database } = session;
  const found = await server.execute(checked(planOne(source, COPY_ENTRY), session), session);
  if (found.tag === 'error') return found;
  const state = copiedState(found as Result);
  if (state === null) return result.integer(0);
  // The connection runs no other command meanwhile.
  session.database = target.database;
  try {
    return await server.execute(checked(planCopyOf(state, target.key, target.replaces), session), session);
  } finally {
    session.database = database;
  }
};

export const copy = command(
  'write',
  'source destination [DB index] [REPLACE]',
  ([source, key, ...options], session) => {
    const replace: Buffer[] = [];
    let { database } = session;
    for (let at = 0; at < options.length; at++) {
      const option = wordOf(options[at]);
      if (option === 'REPLACE') replace[0] = options[at];
      else if (option !== 'DB' || ++at === options.length) throw syntaxError();
      else database = integerOf(options[at]);
    }
    if (database === session.database) return planOne(source, 'copy', [key, ...replace]);
    if (database < 0 || database >= session.server.settings.databases.length)
      throw new RedisError('ERR DB index is out of range');
    if (session.transaction !== null) throw new RedisError('ERR a transaction or script works on one database');
    return wait(() => copyToDatabase(source, { database, key, replaces: replace.length > 0 }, session));
  },
);
