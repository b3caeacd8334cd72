import { isTidelineError } from '#kernel';
import { RedisError, RefusedCommand, TOO_LARGE, argumentErrorReply, wrongArity } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { checked, keysOf, trackedCommandOf } from './checked-plan.js';
import { answer, type Plan } from './command.js';
import type { NamedCommand } from './command-table.js';
import { memoryOfReply } from '../reply-budget.js';

/** The most commands between MULTI and EXEC. */
const TRANSACTION_COMMANDS_MAX = 32_768;
const UNKNOWN_SHOWN_MAX = 128;

/** Commands that MULTI does not queue. Their errors do not abort the transaction. */
const NOT_QUEUED: ReadonlySet<string> = new Set(['exec', 'discard', 'multi', 'watch', 'quit', 'reset']);

/** Commands that a client may send before it has authenticated. */
const BEFORE_AUTH: ReadonlySet<string> = new Set(['auth', 'hello', 'quit', 'reset']);

/** The first words of an HTTP request, from a browser that was tricked into connecting to this port. */
const HTTP_WORDS = /^(post|host:)$/i;

/** The only commands that a RESP2 subscriber may send, because other replies could be mistaken for messages. */
const WHILE_SUBSCRIBED = /^([ps]?(un)?subscribe|ping|quit|reset)$/;

/** Plans a command. An invalid command's plan is an error reply. `oversized` means that an argument was too long to be kept. */
export const planCommand = (command: readonly Buffer[], oversized: boolean, session: RedisSession): Plan => {
  const { transaction } = session;
  const [given, ...args] = command;
  let atOnce = transaction === null;
  try {
    const known = session.server.commands.get(given.toString('latin1').toLowerCase());
    if (known === undefined && HTTP_WORDS.test(given.toString('latin1'))) {
      session.client.close();
      return answer({ tag: 'nothing' });
    }
    if (known === undefined) throw new RedisError(unknownCommand(given, args));
    const { name, kind, shape } = known;
    session.lastCommand = name;
    session.lastCommandMs = session.server.services.time.clock.monotonicMs();
    if (!BEFORE_AUTH.has(name)) session.user.enter();
    if (args.length < shape.argsMin || args.length > shape.argsMax) throw wrongArity(name);
    // Only a user with rights to some entries gets argument errors, or may block.
    if (kind === 'read') session.user.allowSome('read', session.view);
    if (kind === 'write' || kind === 'blocking') session.user.allowSome('write', session.view);
    if (session.version === 2 && session.subscribed && !WHILE_SUBSCRIBED.test(name)) {
      throw new RedisError(
        `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    }
    if (oversized)
      throw new RedisError(
        `${TOO_LARGE}: the limit is ${session.server.services.limits.recordBytesMax} (--record-bytes-max)`,
      );
    atOnce ||= NOT_QUEUED.has(name);
    if (!atOnce) return queue(known, args, session);
    const plan = checked(known.plan(args, session), session);
    return session.tracking === null ? plan : withTracking(name, plan, session);
  } catch (error) {
    if (!atOnce) transaction!.failed = true;
    return answer(argumentErrorReply(session.lastCommand, error));
  }
};

/** Marks a command on entries as tracked. CLIENT CACHING applies only to the next command or transaction. */
const withTracking = (name: string, plan: Plan, session: RedisSession): Plan => {
  const marked =
    plan.does === 'answer' || plan.does === 'wait' ? plan : { ...plan, tracked: trackedCommandOf([plan], session) };
  if (!['client', 'multi', 'exec'].includes(name)) session.caching = false;
  return marked;
};

/** The text is exactly that of Redis, because clients match it. */
const unknownCommand = (name: Buffer, args: readonly Buffer[]): string => {
  let shown = '';
  for (const arg of args) {
    if (shown.length >= UNKNOWN_SHOWN_MAX) break;
    shown += `'${arg.toString('utf8', 0, UNKNOWN_SHOWN_MAX - shown.length)}' `;
  }
  return `ERR unknown command '${name.toString('utf8', 0, UNKNOWN_SHOWN_MAX)}', with args beginning with: ${shown}`;
};

/** As in Redis, wrong arguments fail only their own command, not the transaction. @throws RefusedCommand · TidelineError `forbidden` */
const planOrError = ({ name, plan }: NamedCommand, args: readonly Buffer[], session: RedisSession): Plan => {
  try {
    return plan(args, session);
  } catch (error) {
    if (error instanceof RefusedCommand || isTidelineError(error, 'forbidden')) throw error;
    return answer(argumentErrorReply(name, error));
  }
};

/** Keeps the command until EXEC. */
const queue = (command: NamedCommand, args: readonly Buffer[], session: RedisSession): Plan => {
  const transaction = session.transaction!;
  if (transaction.plans.length >= TRANSACTION_COMMANDS_MAX) {
    throw new RedisError(`ERR a transaction has at most ${TRANSACTION_COMMANDS_MAX} commands`);
  }
  for (const { length } of args) transaction.bytes += length;
  const { transactionBytesMax } = session.server.services.writes;
  if (transaction.bytes > transactionBytesMax) {
    throw new RedisError(`ERR a transaction has at most ${transactionBytesMax} bytes`);
  }
  // Arguments are copied, because they are slices that would keep the whole socket buffer in memory.
  const kept = args.map((arg) => Buffer.from(arg));
  const plan = checked(planOrError(command, kept, session), session);
  // A reply that is known already waits in memory, too. The next command meets the limit.
  if (plan.does === 'answer') transaction.bytes += memoryOfReply(plan.reply);
  transaction.partition = session.server.onePartition(keysOf(plan), session, transaction.partition);
  transaction.plans.push(plan);
  transaction.commands.push([Buffer.from(command.name), ...kept]);
  return answer({ tag: 'word', value: 'QUEUED' });
};
