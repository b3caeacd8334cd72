import { TidelineError, emptyKey, toTidelineError, disclosedError, type ErrorCode } from '#kernel';
import type { ApplyResult } from '#maps';
import type { Reply } from '#redis';

const SYNTAX_ERROR = 'ERR syntax error';
const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot";
/** The error by which a transaction learns that one of its watched keys has changed. */
export const CONDITION_FAILED = 'ERR a watched key has changed';

/** The error of a command that has had no effect because of a split. */
export const TRY_AGAIN = 'TRYAGAIN the database has gained partitions';
/** The beginning of Redis's error for a long string. The limit follows it. */
export const TOO_LARGE = 'ERR string exceeds maximum allowed size';

/** Redis's exact error texts, which its tests and some clients compare. Any other code gets `ERR` and its own message. */
const ERROR_TEXTS: Partial<Record<ErrorCode, string>> = {
  'wrong-type': 'WRONGTYPE Operation against a key holding the wrong kind of value',
  'not-an-integer': 'ERR value is not an integer or out of range',
  'not-a-number': 'ERR value is not a valid float',
  overflow: 'ERR increment or decrement would overflow',
  'bad-request': SYNTAX_ERROR,
  syntax: SYNTAX_ERROR,
  'index-out-of-range': 'ERR index out of range',
  'unknown-entry': 'ERR no such key',
  unauthorized: 'NOAUTH Authentication required.',
  'condition-failed': CONDITION_FAILED,
  'cross-partition': CROSS_SLOT,
  repartitioned: TRY_AGAIN,
  forbidden: 'NOPERM this user has no permissions to run this command on these keys',
};

const BOUND = 'ERR min or max is not a float';
const NO_KEYS = 'ERR numkeys should be greater than 0';
const POSITIVE = 'ERR value is out of range, must be positive';

/** Error texts that Redis words differently for certain commands, by command name. */
const COMMAND_ERROR_TEXTS: readonly (readonly [RegExp, Partial<Record<ErrorCode, string>>])[] = [
  [/^getbit$/, { 'not-an-integer': 'ERR bit offset is not an integer or out of range' }],
  [/^(setbit|getbit)$/, { 'index-out-of-range': 'ERR bit offset is not an integer or out of range' }],
  [/^setbit$/, { 'not-an-integer': 'ERR bit is not an integer or out of range' }],
  [/^setrange$/, { 'index-out-of-range': 'ERR offset is out of range' }],
  [/^z(count|range(store)?|(rev|rem)?rangebyscore)$/, { 'not-a-number': BOUND }],
  [/^z.*lex/, { syntax: 'ERR min or max not valid string range item' }],
  [
    /^b?[lz]mpop$/,
    {
      'index-out-of-range': 'ERR count should be greater than 0',
      'not-an-integer': 'ERR count should be greater than 0',
    },
  ],
  [
    /^[sz]intercard$/,
    { 'index-out-of-range': "ERR LIMIT can't be negative", 'not-an-integer': "ERR LIMIT can't be negative" },
  ],
  [/^z(union|inter)/, { 'not-a-number': 'ERR weight value is not a float' }],
  [/^([sz]randmember|hrandfield)$/, { 'index-out-of-range': 'ERR value is out of range' }],
  [/^copy$/, { 'bad-request': 'ERR source and destination objects are the same' }],
  [/^bitop$/, { 'bad-request': 'ERR BITOP NOT must be called with a single source key.' }],
  [/^([lrs]pop|zpop(min|max))$/, { 'not-an-integer': POSITIVE, 'index-out-of-range': POSITIVE }],
  [/^x(add|trim)$/, { 'index-out-of-range': 'ERR The MAXLEN argument must be >= 0.' }],
  [/^xsetid$/, { 'index-out-of-range': 'ERR entries_added must be positive' }],
  [/^bitfield/, { 'index-out-of-range': 'ERR bit offset is not an integer or out of range' }],
];

/** Commands whose only possible syntax error is the number of arguments. */
const PAIRS = /^(hm?set|msetnx)$/;

/** The reply to a command whose arguments are wrong. */
export const argumentErrorReply = (command: string, thrown: unknown): Reply => {
  if (thrown instanceof TidelineError && !TEXTS_BY_MESSAGE.has(thrown.message)) {
    if (PAIRS.test(command) && ERROR_TEXTS[thrown.code] === SYNTAX_ERROR)
      return errorReply(wrongArity(command).message);
    for (const [names, words] of COMMAND_ERROR_TEXTS) {
      const text = names.test(command) ? words[thrown.code] : undefined;
      if (text !== undefined) return errorReply(text);
    }
  }
  return replyOf(thrown, { wrote: false });
};

/** Prefixes by which clients recognize errors of the server's state. The message follows the prefix. */
const STATE_PREFIXES: Partial<Record<ErrorCode, string>> = {
  'no-leader': 'CLUSTERDOWN',
  'not-leader': 'CLUSTERDOWN',
  'not-ready': 'LOADING',
  // A cluster's first topics are created a moment after its nodes start.
  'unknown-view': 'LOADING',
  'shutting-down': 'LOADING',
  overloaded: 'BUSY',
  'storage-full': 'OOM',
};

/** An invalid command. `message` is sent to the client as it is. */
export class RedisError extends Error {}

/** An error that keeps MULTI from queueing the command and aborts EXEC. Any other error becomes the command's reply within EXEC. */
export class RefusedCommand extends RedisError {}

export const crossSlot = (): RedisError => new RefusedCommand(CROSS_SLOT);
export const syntaxError = (): RedisError => new RedisError(SYNTAX_ERROR);
export const notAnInteger = (): RedisError => new RedisError(ERROR_TEXTS['not-an-integer']);

/** Returns the error for an invalid `numkeys` argument. */
export const wrongKeyCount = (name: string, numkeys: string): RedisError => {
  if (!/^z(union|inter|diff)(store)?$/.test(name)) return new RedisError(NO_KEYS);
  return /^-?\d+$/.test(numkeys)
    ? new RedisError(`ERR at least 1 input key is needed for '${name}' command`)
    : notAnInteger();
};

export const wrongArity = (name: string): RedisError =>
  new RefusedCommand(`ERR wrong number of arguments for '${name}' command`);

export const errorReply = (value: string): Reply => ({ tag: 'error', value });

export const isTryAgain = (reply: Reply): boolean => reply.tag === 'error' && reply.value === TRY_AGAIN;

/** Redis's error texts by Tideline's error message, for cases that the error code does not distinguish. */
const TEXTS_BY_MESSAGE: ReadonlyMap<string, string> = new Map([
  [emptyKey().message, `ERR ${emptyKey().message}`],
  ['the score would not be a number', 'ERR resulting score is not a number (NaN)'],
  ['the value of the field is not a whole number', 'ERR hash value is not an integer'],
  ['the value of the field is not a decimal number', 'ERR hash value is not a float'],
  ['overflow is wrap, sat or fail', 'ERR Invalid OVERFLOW type specified'],
  ['nx does not go with xx', 'ERR XX and NX options at the same time are not compatible'],
  ['nx does not go with gt and lt', 'ERR GT, LT, and/or NX options at the same time are not compatible'],
  ['gt does not go with lt', 'ERR GT, LT, and/or NX options at the same time are not compatible'],
  ['incr takes one pair of increment and member', 'ERR INCR option supports a single increment-element pair'],
  ['no id of a stream', 'ERR Invalid stream ID specified as stream command argument'],
  ['an id is above 0-0', 'ERR The ID specified in XADD must be greater than 0-0'],
  [
    'an id is above the last one of its stream',
    'ERR The ID specified in XADD is equal or smaller than the target stream top item',
  ],
  ['limit goes with ~', 'ERR syntax error, LIMIT cannot be used without the special ~ option'],
  ['the limit is a whole number from 0 on', 'ERR The LIMIT argument must be >= 0.'],
  [
    'the last id is not below that of an entry',
    'ERR The ID specified in XSETID is smaller than the target stream top item',
  ],
  [
    'the last id is not below the highest deleted one',
    'ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id',
  ],
  [
    'the entries ever added are not fewer than the length',
    'ERR The entries_added specified in XSETID is smaller than the target stream length',
  ],
  ['an entry has an id, then fields and values', "ERR wrong number of arguments for 'xadd' command"],
  [
    'a type is i1 to i64 or u1 to u63',
    'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
  ],
]);

/** Messages about topic settings and keys that Redis does not have. Its text for wrong syntax would mislead. */
const OWN_RULES = /^topic |^a hidden key/;

/** The reply to a command that was rejected and had no effect. */
export const rejectionReply = ({ code, message }: { readonly code: string; readonly message: string }): Reply => {
  if (message.endsWith('(--record-bytes-max)')) return errorReply(`${TOO_LARGE}: ${message}`);
  const text = TEXTS_BY_MESSAGE.get(message) ?? (OWN_RULES.test(message) ? undefined : ERROR_TEXTS[code as ErrorCode]);
  return errorReply(text ?? `ERR ${message === '' ? code : message}`);
};

/** Returns the reply for an error. A write with an unknown outcome is always `UNKNOWN`, because it may still take effect. */
export const replyOf = (thrown: unknown, { wrote }: { readonly wrote: boolean }): Reply => {
  if (thrown instanceof RedisError) return errorReply(thrown.message);
  const error = disclosedError(toTidelineError(thrown), () => false);
  if (wrote && error.outcome === 'unknown') {
    return errorReply(`UNKNOWN the write may still take effect: ${error.message}`);
  }
  const state = STATE_PREFIXES[error.code];
  return state === undefined ? rejectionReply(error) : errorReply(`${state} ${error.message}`);
};

/** The reply that a client gets for the result of a record or a call. */
export const replyOfResult = (result: ApplyResult): Reply =>
  result.ok ? (result.value ?? { tag: 'ok' }) : rejectionReply(result);
