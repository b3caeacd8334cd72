import { COMMANDS_MAX } from '#kernel';
import { encodeGuard } from '#wire';
import type { Reply } from '#redis';
import { errorReply, CONDITION_FAILED, RedisError, crossSlot } from '../errors.js';
import type { OpenTransaction, RedisSession, WatchedKey } from '../redis-session.js';
import { CHANGED, transactionJob } from '../scripts/transaction-job.js';
import { keysOf, trackedCommandOf } from './checked-plan.js';
import {
  answer,
  callOf,
  command,
  list,
  recordOf,
  type Combine,
  type CommandRows,
  type EntryPlan,
  type Plan,
  wait,
} from './command.js';
import { REPLIES_TOO_LONG, ReplyBudget } from '../reply-budget.js';

const OK: Reply = { tag: 'ok' };

const isEntryPlan = (plan: Plan): plan is EntryPlan => plan.does === 'read' || plan.does === 'write';

const sizeOf = (plan: EntryPlan): number => (plan.does === 'read' ? plan.calls : plan.records).length;

const writesSeveralKeys = (plans: readonly EntryPlan[]): boolean => {
  const keys = plans.flatMap((plan) => (plan.does === 'write' ? keysOf(plan) : []));
  return keys.some((key) => !key.equals(keys[0]));
};

/**
 * Merges the commands into one plan: a single read if none writes, else consecutive records of one batch, which a view applies atomically.
 * With watched keys, a guard record in front holds their versions, and the view skips the other records if one differs.
 */
const mergePlans = (plans: readonly EntryPlan[], watched: readonly WatchedKey[]): EntryPlan => {
  const combine: Combine = (replies) => {
    let at = 0;
    return list(plans.map((plan) => plan.combine(replies.slice(at, (at += sizeOf(plan))))));
  };
  if (plans.every((plan) => plan.does === 'read')) {
    const versions = watched.map(({ key }) => callOf(key, 'version'));
    const unchanged = (replies: readonly Reply[]): boolean =>
      watched.every(({ version }, i) => replies[i].tag === 'integer' && replies[i].value === version);
    return {
      does: 'read',
      calls: [...versions, ...plans.flatMap(({ calls }) => calls)],
      combine: (replies) => (unchanged(replies) ? combine(replies.slice(watched.length)) : CHANGED),
    };
  }
  const records = plans.flatMap((plan) =>
    plan.does === 'read' ? plan.calls.map(({ key, name, args }) => recordOf(key, name, args)) : plan.records,
  );
  if (watched.length === 0) return { does: 'write', records, combine };
  const conditions = watched.map(({ key, version }) => ({
    key,
    condition: { kind: 'version' as const, offset: version },
  }));
  return {
    does: 'write',
    records: [{ key: watched[0].key, op: encodeGuard(conditions, records.length) }, ...records],
    combine: ([guard, ...replies]) => {
      if (guard.tag !== 'error') return combine(replies);
      return guard.value === CONDITION_FAILED ? CHANGED : guard;
    },
  };
};

/** Commands on entries run before the others, so subscribers receive a PUBLISH only after the transaction has taken effect. */
const execute = async (
  { plans, commands }: OpenTransaction,
  watched: readonly WatchedKey[],
  session: RedisSession,
): Promise<Reply> => {
  const ofEntries = plans.filter(isEntryPlan);
  const tracked = trackedCommandOf(plans, session);
  session.caching = false;
  const ofEntriesOrScripts = plans.filter((plan) => isEntryPlan(plan) || plan.does === 'script');
  const areAll = ofEntriesOrScripts.length === plans.length;
  let replies: readonly Reply[] = [];
  if (ofEntriesOrScripts.length > 0 || watched.length > 0) {
    const reply = await (ofEntriesOrScripts.length > ofEntries.length
      ? session.server.scripts.run(
          {
            job: transactionJob(ofEntriesOrScripts, watched),
            keys: [...watched.map(({ key }) => key), ...ofEntriesOrScripts.flatMap(keysOf)],
            tracked,
          },
          // Other kinds of commands depend on this connection, so a transaction that has any runs on this node.
          areAll ? { commands, watched, isTransaction: true } : null,
          session,
        )
      : session.server.execute({ ...mergePlans(ofEntries, watched), tracked }, session));
    if (writesSeveralKeys(ofEntries)) await session.server.services.joinedKeys.note(session.view);
    if (reply.tag !== 'list') return reply;
    replies = reply.value;
  }
  let next = 0;
  const all: Reply[] = [];
  const budget = new ReplyBudget();
  session.isExecuting = true;
  try {
    for (const plan of plans) {
      if (isEntryPlan(plan) || plan.does === 'script') all.push(replies[next++]);
      else {
        const reply = await session.server.execute(plan, session);
        all.push(budget.takes(reply) ? reply : errorReply(REPLIES_TOO_LONG));
      }
    }
  } finally {
    session.isExecuting = false;
  }
  return list(all);
};

/** WATCH only records versions in the session. The leader keeps no state for it, so it survives a change of leader. */
const watch = async (keys: readonly Buffer[], session: RedisSession): Promise<Reply> => {
  const versions = await session.server.execute(
    { does: 'read', calls: keys.map((key) => callOf(key, 'version')), combine: list },
    session,
  );
  if (versions.tag !== 'list') return versions;
  const failed = versions.value.find(({ tag }) => tag === 'error');
  if (failed) return failed;
  const seen = keys.map((key, i) => {
    const version = versions.value[i];
    return {
      key: Buffer.from(key),
      version: version.tag === 'integer' ? version.value : 0,
      database: session.database,
    };
  });
  // A key that is watched already keeps its first version.
  session.watched = [
    ...session.watched,
    ...seen.filter(({ key }) => !session.watched.some((one) => one.key.equals(key))),
  ];
  return OK;
};

export const transactions: CommandRows = {
  multi: command('transaction', '', (_args, session) => {
    if (session.transaction !== null) throw new RedisError('ERR MULTI calls can not be nested');
    session.beginTransaction();
    return answer(OK);
  }),
  exec: command('transaction', '', (_args, session) => {
    const { transaction } = session;
    if (transaction === null) throw new RedisError('ERR EXEC without MULTI');
    const { watched } = session;
    session.endTransaction();
    if (transaction.failed) throw new RedisError('EXECABORT Transaction discarded because of previous errors.');
    if (watched.some(({ database }) => database !== session.database)) throw crossSlot();
    const keys = watched.map(({ key }) => key);
    session.server.onePartition(keys, session, transaction.partition);
    return wait(() => execute(transaction, watched, session));
  }),
  discard: command('transaction', '', (_args, session) => {
    if (session.transaction === null) throw new RedisError('ERR DISCARD without MULTI');
    session.endTransaction();
    return answer(OK);
  }),
  watch: command('transaction', 'key…', (keys, session) => {
    if (session.transaction !== null) throw new RedisError('ERR WATCH inside MULTI is not allowed');
    if (session.watched.length + keys.length > COMMANDS_MAX) {
      throw new RedisError(`ERR a connection watches at most ${COMMANDS_MAX} keys`);
    }
    return wait(() => watch(keys, session));
  }),
  unwatch: command('transaction', '', (_args, session) =>
    wait(() => {
      session.watched = [];
      return OK;
    }),
  ),
};
