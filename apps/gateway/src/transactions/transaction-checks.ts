import { COMMANDS_MAX, REQUEST_BYTES_MAX, TidelineError, isErrorCode, isTidelineError } from '#kernel';
import { failedConditionText, isReadCommand } from '#maps';
import type { RangeCondition } from '#views';
import { decodeOp, nameOfOp } from '#wire';
import type { User } from '../access/user.js';
import type { GatewayLimits } from '../service/gateway-options.js';
import { allowSelection } from '../service/reads/read-path.js';
import { checkCommand } from '../service/records/commands.js';
import { checkKey } from '../service/records/record-json.js';
import { bytesOf } from './round-plan.js';
import type { TopicCondition, TopicWrite, TransactionRequest } from './transaction-request.js';

const RANGES_MAX = 256;

const tooLarge = (what: string, limit: number): TidelineError =>
  new TidelineError('request-too-large', `a transaction has at most ${limit} ${what}`, { details: { limit } });

const isCount = (number: number): boolean => Number.isSafeInteger(number + 1) && number >= 0;

/** Checks what needs no knowledge of the topics: limits, commands and read rights. @throws TidelineError `forbidden` · `bad-request` … */
export const checkTransaction = (
  user: User,
  request: TransactionRequest,
  limits: GatewayLimits,
  needsNoRight: (range: RangeCondition) => boolean,
): void => {
  const { conditions, writes, consumed, ranges = [] } = request;
  if (conditions.length + ranges.length + writes.length === 0 && consumed === null)
    throw new TidelineError('bad-request', 'a transaction needs a condition, a write or a consumed record');
  if (conditions.length > COMMANDS_MAX) throw tooLarge('conditions', COMMANDS_MAX);
  if (writes.length > COMMANDS_MAX) throw tooLarge('writes', COMMANDS_MAX);
  if (ranges.length > RANGES_MAX) throw tooLarge('queries', RANGES_MAX);
  if (bytesOf(request) > REQUEST_BYTES_MAX) throw tooLarge('bytes', REQUEST_BYTES_MAX);
  for (const { topic, key } of conditions) {
    checkKey(key, limits);
    user.allow('read', topic, key);
  }
  for (const { topic, query } of ranges.filter((range) => !user.may('read', range.topic) && !needsNoRight(range)))
    allowSelection(user, topic, { kind: 'find', query, counts: false, offset: 0, partitions: 1 });
  for (const { record } of writes) {
    const { key, op, value } = record;
    if (op !== undefined) {
      const { name } = decodeOp(op);
      if (!key) throw new TidelineError('bad-request', `${name} needs a key in a transaction`);
      if (isReadCommand(name))
        throw new TidelineError('bad-request', `${name} only reads: a transaction has conditions for that`);
      checkCommand({ key: Buffer.from(key), op: Buffer.from(op), value: value ? Buffer.from(value) : null }, limits);
    }
  }
  if (consumed === null) return;
  user.allowAll('read', consumed.topic);
  if (!isCount(consumed.partition) || !isCount(consumed.offset))
    throw new TidelineError('bad-request', "the consumed record's partition and offset are whole numbers from 0");
};

export const conditionFailed = ({ topic, key, isProvisional }: TopicCondition, entryOffset: number): TidelineError =>
  new TidelineError('condition-failed', `in topic ${topic}, ${failedConditionText(key)}`, {
    details: { topic, key: key.toString(), entryOffset, ...(isProvisional && { isProvisional }) },
  });

/** `range` is the index among the request's ranges. */
export const rangeFailed = ({ topic }: RangeCondition, range: number): TidelineError =>
  new TidelineError('condition-failed', `in topic ${topic}, the matches of a query have changed`, {
    details: { topic, range },
  });

export const commandFailed = (
  { topic, record }: TopicWrite,
  { code, message }: { readonly code: string; readonly message: string },
): TidelineError => {
  const [command, key] = [nameOfOp(record.op!), Buffer.from(record.key!).toString()];
  const what = `${command} on key ${JSON.stringify(key.slice(0, 64))} of topic ${topic}`;
  return new TidelineError(
    isErrorCode(code) ? code : 'bad-request',
    `nothing is written, because ${what} fails: ${message}`,
    {
      outcome: 'rejected',
      details: { topic, key, command },
    },
  );
};

/** Gives the rejection of a guard the details of a round's. Only its message tells the key, and long keys may have the same one. */
export const withFailedKey = (error: unknown, conditions: readonly TopicCondition[]): unknown => {
  if (!isTidelineError(error, 'condition-failed')) return error;
  const named = conditions.filter(({ key }) => failedConditionText(key) === error.message);
  return named.length === 1 ? conditionFailed(named[0], Number(error.details['entryOffset'])) : error;
};
