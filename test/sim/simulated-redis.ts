import { systemMachine } from '#platform';
import type { Interpreter, Reply } from '#redis';
import { Access } from '../../apps/gateway/src/access/access.js';
import { RedisServer } from '../../apps/gateway/src/redis/redis-server.js';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { THINGS } from './place.js';

/** The keys of a script. Only `shelf` is declared; the script gets the other keys as arguments, as the scripts of job queues do. */
export interface ScriptKeys {
  readonly shelf: Buffer;
  readonly count: Buffer;
  readonly stream: Buffer;
}

export const textOfScript = 'count it, note it, and put it on the shelf';

/**
 * Stands in for Lua, which reads the real time, and runs the two scripts that the clients send. All else is production code.
 *
 *     KEYS[1] the shelf · ARGV its element, the keys of the count and of the stream → the element's number
 *     KEYS[1] the count · no ARGV → the count, which it only reads
 */
const interpreter: Interpreter = {
  check: () => Promise.resolve(null),
  run: async ({ keys: [first], args: [name, count, stream] }, host) => {
    const call = async (...words: readonly (Buffer | string)[]): Promise<Reply> => {
      const command = words.map((word) => Buffer.from(word));
      for (;;) {
        const reply = host.call(command, false);
        if ('tag' in reply) return reply;
        await reply;
      }
    };
    if (name === undefined) return call('get', first);
    await call('llen', first);
    const number = await call('incr', count);
    if (number.tag !== 'integer') return number;
    const noted = await call('xadd', stream, '*', name, String(number.value));
    const pushed = await call('rpush', first, name);
    return [noted, pushed].find(({ tag }): boolean => tag === 'error') ?? number;
  },
};

const settings = { port: 0, advertised: { host: '', port: 0 }, connectionsMax: 0, databases: [THINGS] };

/** There are no users, so all commands are allowed and no password is hashed. A shared object would keep the sessions of every run. */
const openAccess = (): Access =>
  new Access({ cluster: null, time: systemMachine, usersRequired: false, pbkdf2: () => undefined });

export const simulatedRedis = (gateway: GatewayServices): RedisServer =>
  new RedisServer(gateway, openAccess(), settings, {
    loadInterpreter: () => Promise.resolve(interpreter),
    report: { stopped: () => undefined },
  });
