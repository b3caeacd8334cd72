import { SYSTEM_TIME } from '../../apps/gateway/src/service/gateway-options.js';
import { Access } from '../../apps/gateway/src/access/access.js';
import type { Interpreter } from '../../apps/gateway/src/redis/lua/script-interpreter.js';
import { RedisServer } from '../../apps/gateway/src/redis/redis-server.js';
import type { Reply } from '../../apps/gateway/src/redis/resp-writer.js';
import type { GatewayServices } from '../../apps/gateway/src/service/gateway-services.js';
import { THINGS } from './place.js';

/** The keys of a script. Only `shelf` is declared; the script gets the other keys as arguments, as the scripts of job queues do. */
export interface ScriptKeys {
  readonly shelf: Buffer;
  readonly count: Buffer;
  readonly stream: Buffer;
}

export const textOfScript = 'count it, note it, and put it on the shelf';

/**
 * Stands in for Lua, which reads the real time, and runs the one script that the clients send. All else is production code.
 *
 *     KEYS[1] the shelf · ARGV its element, the keys of the count and of the stream → the element's number
 */
const interpreter: Interpreter = {
  isWatched: false,
  check: () => null,
  run: (_script, [shelf], [name, count, stream], call) => {
    call([Buffer.from('llen'), shelf]);
    const number = call([Buffer.from('incr'), count]);
    if (number.tag !== 'integer') return number;
    const text = Buffer.from(String(number.value));
    const noted = call([Buffer.from('xadd'), stream, Buffer.from('*'), name, text]);
    const pushed = call([Buffer.from('rpush'), shelf, name]);
    return [noted, pushed].find(({ tag }): boolean => tag === 'error') ?? (number satisfies Reply);
  },
};

const settings = { port: 0, advertised: { host: '', port: 0 }, connectionsMax: 0, databases: [THINGS] };

/** There are no users, so all commands are allowed. */
const access = new Access({ cluster: null, time: SYSTEM_TIME, usersRequired: false });

export const simulatedRedis = (gateway: GatewayServices): RedisServer =>
  new RedisServer(gateway, access, settings, () => Promise.resolve(interpreter));
