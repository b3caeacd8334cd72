import { result } from '#wire';
import { RedisError, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import type { TrackingOptions } from '../tracking.js';
import { integerOf, wordOf } from './arguments.js';
import { answer, fields, list, text, type Plan, type PlanOf, wait } from './command.js';

const trackingOptionsOf = (args: readonly Buffer[], session: RedisSession): TrackingOptions => {
  const prefixes: Buffer[] = [];
  let choice: TrackingOptions['choice'] = null;
  let redirect = 0;
  let isBroadcast = false;
  for (let at = 0; at < args.length; at++) {
    const word = wordOf(args[at]);
    if (word === 'BCAST') isBroadcast = true;
    else if (word === 'OPTIN' || word === 'OPTOUT') choice = word === 'OPTIN' ? 'optin' : 'optout';
    else if (word === 'PREFIX' && at + 1 < args.length) prefixes.push(Buffer.from(args[++at]));
    else if (word === 'REDIRECT' && at + 1 < args.length) redirect = integerOf(args[++at]);
    // NOLOOP is accepted but ignored. The client gets harmless extra invalidations for its own writes.
    else if (word !== 'NOLOOP') throw syntaxError();
  }
  if (redirect !== 0 && !session.server.connections.has(redirect)) {
    throw new RedisError('ERR The client ID you want redirect to does not exist');
  }
  if (prefixes.length > 0 && !isBroadcast) {
    throw new RedisError('ERR PREFIX option requires BCAST mode to be enabled');
  }
  if (isBroadcast && choice !== null) throw new RedisError('ERR OPTIN and OPTOUT are not compatible with BCAST');
  const all = prefixes.length === 0 ? [Buffer.alloc(0)] : prefixes;
  return { prefixes: isBroadcast ? all : null, choice, redirect };
};

const tracking = ([mode, ...args]: readonly Buffer[], session: RedisSession): Plan => {
  const { server } = session;
  const word = wordOf(mode);
  if (word !== 'ON' && word !== 'OFF') throw syntaxError();
  const options = trackingOptionsOf(args, session);
  // Invalidations reveal key names, so the user must be allowed to read each prefix.
  for (const view of server.settings.databases) {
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
  const choice = session.tracking?.choice ?? null;
  if (word !== 'YES' && word !== 'NO') throw syntaxError();
  if (choice !== (word === 'YES' ? 'optin' : 'optout')) {
    throw new RedisError(
      `ERR CLIENT CACHING ${word} is only valid when tracking is enabled in ${word === 'YES' ? 'OPTIN' : 'OPTOUT'} mode.`,
    );
  }
  session.caching = true;
  return answer(result.ok);
};

const trackingInfo: PlanOf = (_args, { tracking: options }) => {
  const flags =
    options === null
      ? ['off']
      : ['on', ...(options.prefixes === null ? [] : ['bcast']), ...(options.choice === null ? [] : [options.choice])];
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
  getredir: ['', (_args, session) => answer(result.integer(session.tracking?.redirect ?? -1))],
};
