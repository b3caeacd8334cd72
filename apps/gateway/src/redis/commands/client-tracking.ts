import { result } from '#wire';
import { isCreatedOnUse } from '../databases.js';
import { RedisError, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import type { TrackingOptions } from '../tracking/tracking-client.js';
import { integerOf, wordOf } from './arguments.js';
import { answer, fields, list, text, type Plan, type PlanOf, wait } from './command.js';

const hasPrefix = (key: Buffer, prefix: Buffer): boolean => key.subarray(0, prefix.length).equals(prefix);

/** Adds prefixes to those that a client has given before. @throws RedisError if two of them overlap */
const withPrefixes = (before: readonly Buffer[], added: readonly Buffer[]): readonly Buffer[] => {
  const all = [...new Map([...before, ...added].map((prefix) => [prefix.toString('latin1'), prefix])).values()];
  // If a prefix begins any other, it begins the next one in this order.
  const sorted = all.toSorted(Buffer.compare);
  const at = sorted.findIndex((prefix, i) => i > 0 && hasPrefix(prefix, sorted[i - 1]));
  if (at < 0) return all;
  const [earlier, later] = all.filter((prefix) => prefix === sorted[at - 1] || prefix === sorted[at]);
  const [prefix, other] = all.indexOf(earlier) < before.length ? [later, earlier] : [earlier, later];
  throw new RedisError(
    `ERR Prefix '${prefix.toString()}' overlaps with prefix '${other.toString()}'. Prefixes for a single client must not overlap.`,
  );
};

const trackingOptionsOf = (args: readonly Buffer[], session: RedisSession): TrackingOptions => {
  const prefixes: Buffer[] = [];
  let choice: TrackingOptions['choice'] = null;
  let redirect = 0;
  let isBroadcast = false;
  let noLoop = false;
  for (let at = 0; at < args.length; at++) {
    const word = wordOf(args[at]);
    if (word === 'BCAST') isBroadcast = true;
    else if (word === 'OPTIN' || word === 'OPTOUT') choice = word === 'OPTIN' ? 'optin' : 'optout';
    else if (word === 'PREFIX' && at + 1 < args.length) prefixes.push(Buffer.from(args[++at]));
    else if (word === 'REDIRECT' && at + 1 < args.length) redirect = integerOf(args[++at]);
    else if (word === 'NOLOOP') noLoop = true;
    else throw syntaxError();
  }
  if (redirect !== 0 && !session.server.connections.has(redirect)) {
    throw new RedisError('ERR The client ID you want redirect to does not exist');
  }
  if (prefixes.length > 0 && !isBroadcast) {
    throw new RedisError('ERR PREFIX option requires BCAST mode to be enabled');
  }
  if (isBroadcast && choice !== null) throw new RedisError('ERR OPTIN and OPTOUT are not compatible with BCAST');
  const all = prefixes.length === 0 ? [Buffer.alloc(0)] : prefixes;
  const { database } = session;
  const before = session.tracking?.options;
  // Earlier prefixes stay only in the database in which the right to them was checked.
  const kept = before?.database === database ? (before.prefixes ?? []) : [];
  return { prefixes: isBroadcast ? withPrefixes(kept, all) : null, choice, redirect, noLoop, database };
};

const tracking = ([mode, ...args]: readonly Buffer[], session: RedisSession): Plan => {
  const { server } = session;
  const word = wordOf(mode);
  if (word !== 'ON' && word !== 'OFF') throw syntaxError();
  const options = trackingOptionsOf(args, session);
  // Invalidations reveal key names, so the user must be allowed to read each prefix.
  for (const [database, view] of server.settings.databases.entries()) {
    if (isCreatedOnUse(server, database) && database !== session.database) continue;
    for (const prefix of options.prefixes ?? []) session.user.allowAll('read', view, prefix);
  }
  return wait(async () => {
    if (word === 'OFF') server.tracking.end(session);
    else await server.tracking.begin(session, options);
    return result.ok;
  });
};

const caching = ([mode]: readonly Buffer[], session: RedisSession): Plan => {
  const word = wordOf(mode);
  const choice = session.tracking?.options.choice ?? null;
  if (word !== 'YES' && word !== 'NO') throw syntaxError();
  if (choice !== (word === 'YES' ? 'optin' : 'optout')) {
    throw new RedisError(
      `ERR CLIENT CACHING ${word} is only valid when tracking is enabled in ${word === 'YES' ? 'OPTIN' : 'OPTOUT'} mode.`,
    );
  }
  session.caching = true;
  return answer(result.ok);
};

const trackingInfo: PlanOf = (_args, { tracking: client, caching: isCaching, server }) => {
  const options = client?.options ?? null;
  const flags =
    options === null
      ? ['off']
      : ['on', ...(options.prefixes === null ? [] : ['bcast']), ...(options.choice === null ? [] : [options.choice])];
  if (isCaching) flags.push(options?.choice === 'optin' ? 'caching-yes' : 'caching-no');
  if (options?.noLoop) flags.push('noloop');
  if (options !== null && options.redirect !== 0 && !server.connections.has(options.redirect))
    flags.push('broken_redirect');
  return answer(
    fields({
      flags: list(flags.map(text)),
      redirect: result.integer(options?.redirect ?? -1),
      prefixes: list((options?.prefixes ?? []).map(result.bytes)),
    }),
  );
};

/** Subcommands of CLIENT for clients that cache what they read. */
export const clientTracking: Readonly<Record<string, readonly [usage: string, plan: PlanOf]>> = {
  tracking: ['ON|OFF [REDIRECT id] [PREFIX prefix]… [BCAST] [OPTIN] [OPTOUT] [NOLOOP]', tracking],
  caching: ['YES|NO', caching],
  trackinginfo: ['', trackingInfo],
  getredir: ['', (_args, session) => answer(result.integer(session.tracking?.options.redirect ?? -1))],
};
