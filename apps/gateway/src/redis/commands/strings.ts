import { logTimeNow } from '#kernel';
import { TTL_MS_MAX, result } from '#wire';
import { RedisError, syntaxError, wrongArity } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf, wordOf } from './arguments.js';
import { checkFinite } from './collections.js';
import {
  callOf,
  command,
  first,
  list,
  planOne,
  planPut,
  recordOf,
  type CommandRows,
  type KeyedRecord,
  type Plan,
} from './command.js';
import { checkedFirst, typeCommand } from './type-commands.js';

/** An entry's expiry: a time to live, which is a field of the record, or an absolute time, which is an argument. */
type Expiry = { readonly ttlMs: number } | { readonly pxat: Buffer };

const EXPIRY_UNITS_MS: Readonly<Record<string, number>> = { EX: 1000, PX: 1, EXAT: 1000, PXAT: 1 };

/** @throws RedisError */
const expiryOf = (option: string, argument: Buffer, name: string): Expiry => {
  const ms = integerOf(argument) * EXPIRY_UNITS_MS[option];
  if (ms <= 0 || ms > TTL_MS_MAX) throw new RedisError(`ERR invalid expire time in '${name}' command`);
  return option.endsWith('AT') ? { pxat: Buffer.from(String(ms)) } : { ttlMs: ms };
};

const PXAT = Buffer.from('pxat');

/** Returns the record of a view's command with this expiry. */
const expiring = (expiry: Expiry, key: Buffer, name: string, args: readonly Buffer[] = []): KeyedRecord =>
  'pxat' in expiry ? recordOf(key, name, [...args, PXAT, expiry.pxat]) : { ...recordOf(key, name, args), ...expiry };

const set = ([key, value, ...options]: readonly Buffer[]): Plan => {
  let expiry: Expiry | null = null;
  const words = new Set<string>();
  for (let at = 0; at < options.length; at++) {
    const option = wordOf(options[at]);
    if (Object.hasOwn(EXPIRY_UNITS_MS, option) && expiry === null && at + 1 < options.length) {
      expiry = expiryOf(option, options[++at], 'set');
    } else if (['NX', 'XX', 'GET', 'KEEPTTL'].includes(option)) words.add(option);
    else throw syntaxError();
  }
  if ((words.has('NX') && words.has('XX')) || (words.has('KEEPTTL') && expiry !== null)) throw syntaxError();
  // A plain SET cannot fail, so the view's result is not needed.
  if (words.size === 0 && (expiry === null || 'ttlMs' in expiry)) {
    return planPut([{ key, value, ...expiry }]);
  }
  const args = [value, ...[...words].map((word) => Buffer.from(word))];
  const record = expiry === null ? recordOf(key, 'set', args) : expiring(expiry, key, 'set', args);
  return { does: 'write', records: [record], combine: first };
};

const setFor = (name: string, option: 'EX' | 'PX') =>
  command('write', `key ${option === 'EX' ? 'seconds' : 'milliseconds'} value`, ([key, ttl, value]) =>
    planPut([{ key, value, ...expiryOf(option, ttl, name) }]),
  );

const getex = ([key, ...options]: readonly Buffer[], { server }: RedisSession): Plan => {
  if (options.length === 0) return planOne(key, 'get');
  const option = wordOf(options[0]);
  if (option === 'PERSIST' && options.length === 1) return planOne(key, 'getex', options);
  if (!Object.hasOwn(EXPIRY_UNITS_MS, option) || options.length !== 2) throw syntaxError();
  const expiry = expiryOf(option, options[1], 'getex');
  if ('pxat' in expiry && integerOf(expiry.pxat) <= logTimeNow(server.services.time.clock))
    return planOne(key, 'getdel');
  return { does: 'write', records: [expiring(expiry, key, 'getex')], combine: first };
};

const mset = (args: readonly Buffer[]): Plan => {
  if (args.length % 2 === 1) throw wrongArity('mset');
  const records: KeyedRecord[] = [];
  for (let at = 0; at < args.length; at += 2) records.push({ key: args[at], value: args[at + 1] });
  return planPut(records);
};

/** Commands that are more than one command of a data type, or have other arguments. */
export const strings: CommandRows = {
  set: command('write', 'key value [NX|XX] [GET] [EX seconds|PX ms|EXAT seconds|PXAT ms|KEEPTTL]', set),
  setex: setFor('setex', 'EX'),
  psetex: setFor('psetex', 'PX'),
  getex: command('write', 'key [EX seconds|PX ms|EXAT seconds|PXAT ms|PERSIST]', getex),
  // An entry that is not a string counts as absent. A read that has failed must not look like that.
  mget: command('read', 'key…', (keys) => ({
    does: 'read',
    calls: keys.map((key) => callOf(key, 'get')),
    combine: (replies) =>
      replies.find((reply) => reply.tag === 'error' && !reply.value.startsWith('WRONGTYPE')) ??
      list(replies.map((reply) => (reply.tag === 'error' ? result.none : reply))),
  })),
  mset: command('write', '(key value)…', mset),
  substr: () => typeCommand('getrange'),
  incrbyfloat: checkedFirst(([, increment]) => checkFinite(increment, 'ERR increment would produce NaN or Infinity')),
};
