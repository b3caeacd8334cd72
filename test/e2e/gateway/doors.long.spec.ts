import { randomBytes } from 'node:crypto';
import { get } from 'node:http';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { asGroupId, asLogTime, asOffset, isErrorCode, topicSettingsOf } from '#kernel';
import { ask, tcpTransport, type Connection } from '#net';
import { encodeBatch, gatewayLoginV1, gatewayServiceV1, type RequestCall, type StreamCall } from '#wire';
import { Access } from '../../../apps/gateway/src/access/access.js';
import { UserAdministration } from '../../../apps/gateway/src/access/user-administration.js';
import { Patterns } from '../../../apps/gateway/src/nest-tcp/patterns.js';
import { operationsOf } from '../../../apps/gateway/src/operations/operations.js';
import { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { COMMAND_TABLE } from '../../../apps/gateway/src/redis/commands/command-table.js';
import { RawRedis, encodeCommand } from '../redis/support/raw-redis.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

/**
 * Tries every operation of every door without credentials, with a wrong password, as a user who lacks only the needed right, and as one who has only
 * that right. A route, call or pattern of the code that is missing here fails a test.
 */

/** The rules that an operation needs, all together. `open` needs no login; `anybody` needs a login but no rule. */
type Needed = string | readonly string[];
interface Request {
  readonly needs: Needed;
  readonly body?: object | string;
  readonly path?: string;
}
const READ = 'read default';
const WRITE = 'write default';
const ADMIN = 'admin default';
/** Any rule about a topic lets its user see that the topic exists. */
const DESCRIBE = 'monitor default';
const MANAGE = 'admin';
const DEPLOY = 'deploy';
const ARCHIVE = { hash: '0'.repeat(32), offsets: [1] };

const ROUTES: Readonly<Record<string, Needed | Request>> = {
  'GET /': 'open',
  'GET /assets/:file': 'open',
  'GET /troubleshooting': 'open',
  'GET /livez': 'open',
  'GET /readyz': 'open',
  'GET /docs': 'anybody',
  'GET /openapi.json': 'anybody',
  'GET /metrics': 'monitor',
  'GET /v1/login': 'anybody',
  'POST /v1/login': { needs: 'open', body: { user: 'anybody', password: 'right' } },
  'DELETE /v1/login': 'open',
  'GET /v1/users': MANAGE,
  'POST /v1/users': { needs: MANAGE, body: { name: 'new' } },
  'PUT /v1/users/:user': { needs: MANAGE, body: {} },
  'DELETE /v1/users/:user': MANAGE,
  'POST /v1/users/:user/tokens': MANAGE,
  'DELETE /v1/users/:user/tokens/:token': MANAGE,
  'GET /v1/topics': 'anybody',
  'POST /v1/topics': { needs: ADMIN, body: { name: 'default' } },
  'GET /v1/topics/:topic': DESCRIBE,
  'PATCH /v1/topics/:topic': { needs: ADMIN, body: {} },
  'POST /v1/topics/:topic/trim': { needs: ADMIN, body: { before: 'earliest' } },
  'POST /v1/topics/:topic/erase': { needs: ADMIN, body: { key: 'absent' } },
  'POST /v1/topics/:topic/intake/accept-gap': ADMIN,
  'POST /v1/topics/:topic/outlet/accept-gap': ADMIN,
  'GET /v1/topics/:topic/outlet/skipped': READ,
  'DELETE /v1/topics/:topic/intake': MANAGE,
  'DELETE /v1/cluster/intake': MANAGE,
  'DELETE /v1/topics/:topic': { needs: 'admin absent', path: '/v1/topics/absent' },
  'GET /v1/topics/:topic/records': READ,
  'POST /v1/topics/:topic/records': { needs: WRITE, body: { records: [{ value: 'a' }] } },
  'POST /v1/topics/:topic/records/check': { needs: WRITE, body: { records: [{ value: 'a' }] } },
  'GET /v1/topics/:topic/schemas': DESCRIBE,
  'GET /v1/topics/:topic/tail': READ,
  'GET /v1/topics/:topic/search': READ,
  'GET /v1/groups': 'anybody',
  'GET /v1/groups/:group': { needs: READ, path: '/v1/groups/default' },
  'PUT /v1/groups/:group/offsets': {
    needs: READ,
    path: '/v1/groups/default/offsets',
    body: { topic: 'default', to: 'latest' },
  },
  'POST /v1/groups/:group/dead-letters/replay': { needs: READ, path: '/v1/groups/default/dead-letters/replay' },
  'DELETE /v1/groups/:group': { needs: READ, path: '/v1/groups/default' },
  'GET /v1/transactions': 'monitor',
  'POST /v1/transactions/abort': { needs: WRITE, body: { transactionalId: 'default' } },
  'GET /v1/history': 'monitor',
  'GET /v1/cluster': 'monitor',
  'GET /v1/cluster/members/:node/may-stop': { needs: 'monitor', path: '/v1/cluster/members/self/may-stop' },
  'GET /v1/cluster/join-secret': MANAGE,
  'PATCH /v1/cluster': { needs: MANAGE, body: { replaceAfterMs: 1000 } },
  'PUT /v1/cluster/members/:node': { needs: MANAGE, body: { state: 'up' } },
  'DELETE /v1/cluster/members/:node': MANAGE,
  'POST /v1/cluster/members/:node/replace': MANAGE,
  'POST /v1/cluster/recover': { needs: MANAGE, body: { lost: 'mars' } },
  'POST /v1/cluster/partitions/:topic/:partition/leader': { needs: MANAGE, body: { node: 1 } },
  'GET /v1/releases': DEPLOY,
  'POST /v1/releases': { needs: DEPLOY, body: { after: 0, packages: ARCHIVE, own: ARCHIVE } },
  'GET /v1/releases/pieces': { needs: DEPLOY, path: '/v1/releases/pieces?offset=1' },
  'POST /v1/releases/pieces': { needs: DEPLOY, body: { base64: 'AA==' } },
  'DELETE /v1/releases/staged': DEPLOY,
  'GET /v1/views': 'anybody',
  'GET /v1/views/:view': DESCRIBE,
  'GET /v1/views/:view/archive': READ,
  'GET /v1/views/:view/watch': READ,
  'GET /v1/views/:view/export': READ,
  'GET /v1/views/:view/entries': READ,
  'POST /v1/views/:view/find': { needs: READ, body: {} },
  'POST /v1/views/:view/delete-many': { needs: [WRITE, READ], body: { where: { $key: 'absent' } } },
  'GET /v1/views/:view/entries/:key/dependents': WRITE,
  'GET /v1/views/:view/entries/:key': READ,
  'PUT /v1/views/:view/entries/:key': { needs: WRITE, body: 'value' },
  'DELETE /v1/views/:view/entries/:key': WRITE,
  'GET /v1/views/:view/entries/:key/history': READ,
  'GET /v1/views/:view/entries/:key/items': READ,
  'POST /v1/views/:view/entries/:key/commands': { needs: [WRITE, READ], body: { op: 'incrby', args: ['1'] } },
  'POST /v1/views/:view/transactions': {
    needs: [WRITE, READ],
    body: { commands: [{ key: 'n', op: { name: 'incrby', args: ['1'] } }] },
  },
  'POST /v1/transactions': { needs: WRITE, body: { commands: [{ topic: 'default', key: 'k', value: 'v' }] } },
  'GET /v1/views/:view/dead-letters': READ,
  'GET /v1/views/:view/late-events': READ,
  'POST /v1/views/:view/dead-letters/replay': ADMIN,
  'POST /v1/views/:view/dead-letters/:position/replay': ADMIN,
  'POST /v1/views/:view/dead-letters/discard': ADMIN,
  'POST /v1/views/:view/skip': ADMIN,
  'POST /v1/views/:view/dead-letters/:position/discard': ADMIN,
  'GET /v1/views/:view/snapshots': ADMIN,
  'POST /v1/views/:view/snapshots': ADMIN,
  'POST /v1/views/:view/snapshots/restore': ADMIN,
};

const target = { topic: 'default', partition: 0 };
const view = { view: 'default', partition: 0 };
const read = { consistency: 'stale', minOffset: 0, maxLagMs: 0, timeoutMs: 1000, pin: '' } as const;
const key = Buffer.from('k');
const batch = encodeBatch([{ key, value: key }], { createTime: 1 });
const range = { prefix: Buffer.alloc(0), after: null, limit: 1, bytesMax: 1000, values: true, seen: [] };
const changes = { copies: null, retention: null, regions: null, spread: null, reads: null };

const member = { group: 'default', member: 'm1' };
const subscribed = { clientId: '', clientHost: '', topics: ['default'], sessionTimeoutMs: 9000, rebalanceTimeoutMs: 1 };

const CALLS: { readonly [name in keyof typeof gatewayServiceV1]: readonly [Needed, unknown] } = {
  describe: ['anybody', undefined],
  createTopic: [ADMIN, { name: 'default', ...(topicSettingsOf({}) as object) }],
  alterTopic: [ADMIN, { name: 'default', ...changes }],
  deleteTopic: ['admin absent', { name: 'absent' }],
  append: [WRITE, { ...target, acks: 'quorum', timeoutMs: 1000, batch }],
  declaration: [DESCRIBE, { topic: 'default' }],
  validate: [WRITE, { topic: 'default', batch }],
  needs: [WRITE, { topic: 'default', batch }],
  transact: [
    WRITE,
    {
      request: {
        conditions: [],
        writes: [{ topic: 'default', record: { key, value: key } }],
        consumed: null,
        idempotencyKey: null,
        retryForMs: null,
      },
      timeoutMs: 0,
    },
  ],
  fetch: [READ, { ...target, from: asOffset(1), maxBytes: 1000, maxWaitMs: 0 }],
  barrier: [READ, target],
  find: [READ, { view: 'default', ...read, ...range, query: {}, counts: true, offset: 0 }],
  deleteMany: [[WRITE, READ], { topic: 'default', query: { where: { $key: 'absent' } }, headers: [] }],
  referencesAbove: [DESCRIBE, { topic: 'default' }],
  namingRows: [READ, { topic: 'default', field: 'f', parents: [], prefix: 'k', keys: null }],
  readValues: [DESCRIBE, { topic: 'default', values: [] }],
  extent: [READ, target],
  openSession: [WRITE, target],
  lateEvents: [READ, { view: 'default', after: { partition: 0, offset: asOffset(0) }, limit: 1, timeoutMs: 0 }],
  offsetAtTime: [READ, { ...target, time: asLogTime(1) }],
  get: [READ, { ...view, ...read, key }],
  getMany: [READ, { ...view, ...read, partitions: 1, bytesMax: 1000, keys: [key] }],
  readCommands: [READ, { view: 'default', ...read, commands: [{ key, name: 'exists', args: [] }] }],
  scan: [READ, { ...view, ...read, ...range }],
  lookup: [READ, { ...view, ...read, ...range, index: 'a', value: 'b' }],
  range: [READ, { ...view, ...read, ...range, index: 'a', from: null, to: null, descending: false }],
  results: [READ, { ...view, firstOffset: asOffset(1), lastOffset: asOffset(1), timeoutMs: 100 }],
  archive: [READ, { view: 'default', key: null, from: null, to: null, limit: 1, cursor: null }],
  views: ['anybody', undefined],
  projections: ['anybody', undefined],
  joinGroup: [READ, { ...member, ...subscribed }],
  groupHeartbeat: [READ, { ...member, generation: 1 }],
  commitOffsets: [READ, { ...member, generation: 1, offsets: [] }],
  leaveGroup: [READ, member],
  committedOffset: [READ, { group: 'default', ...target }],
  reportFailure: [
    READ,
    {
      group: 'default',
      ...target,
      offset: 1,
      series: '',
      attempts: 1,
      error: '',
      stack: '',
      hasStopped: false,
      letterId: null,
    },
  ],
  replayPartitions: [[READ, WRITE], { group: 'default', topic: 'default', deadLetterTopic: 'default', isFirst: false }],
  nextReplay: [[READ, WRITE], { group: 'default', ...target, deadLetterTopic: 'default', handled: null }],
  tail: [READ, { ...target, topicGroup: asGroupId(0), from: asOffset(1) }],
  watch: [READ, { ...view, prefix: Buffer.alloc(0) }],
  changes: [READ, { view: 'default', fields: [] }],
  flushChanges: ['anybody', { streamId: 'a', number: 1 }],
  holdWrites: [READ, { id: 'a', views: ['default'], isHeld: false }],
  holdIntake: [READ, { id: 'a', step: 'release', views: ['default'], busyViews: [] }],
  // The answer leaves out the views that the user may not read.
  pin: ['anybody', { views: ['default'] }],
};

const PATTERNS: Readonly<Record<string, readonly [Needed, object]>> = {
  login: ['open', { user: 'anybody', password: 'right' }],
  append: [WRITE, { records: [{ value: 'a' }] }],
  fetch: [READ, {}],
  get: [READ, { key: 'k' }],
  set: [WRITE, { key: 'k', value: 'v' }],
  del: [WRITE, { key: 'k' }],
  command: [[WRITE, READ], { key: 'n', op: 'incrby', args: ['1'] }],
  transaction: [[WRITE, READ], { commands: [{ key: 'n', op: { name: 'incrby', args: ['1'] } }] }],
  transact: [WRITE, { commands: [{ topic: 'default', key: 'k', value: 'v' }] }],
  scan: [READ, {}],
  find: [READ, {}],
  deleteMany: [[WRITE, READ], { where: { $key: 'absent' } }],
  groups: ['anybody', {}],
  group: [READ, { group: 'default' }],
  resetGroup: [READ, { group: 'default', topic: 'default', to: 'latest' }],
  tail: [READ, { from: 'earliest' }],
  watch: [READ, {}],
};

/** The Redis commands other than those that read or write entries. */
const OTHER_COMMANDS: Readonly<Record<string, Needed>> = {
  post: 'open',
  'host:': 'open',
  'auth anybody right': 'open',
  'hello 3 auth anybody right': 'open',
  quit: 'open',
  reset: 'open',
  ping: 'anybody',
  'echo a': 'anybody',
  'select 0': 'anybody',
  readonly: 'anybody',
  readwrite: 'anybody',
  'client id': 'anybody',
  'client getname': 'anybody',
  'client setname a': 'anybody',
  'client setinfo lib-name a': 'anybody',
  'client info': 'anybody',
  'client list': 'monitor',
  'client kill id 0': MANAGE,
  'client unblock 0': MANAGE,
  'client no-evict on': 'anybody',
  'client no-touch on': 'anybody',
  'client reply on': 'anybody',
  'command count': 'anybody',
  'command docs': 'anybody',
  'command list': 'anybody',
  'command info': 'anybody',
  'command getkeys get a': 'anybody',
  'config get port': 'anybody',
  flushall: MANAGE,
  'config set port 1': MANAGE,
  'config resetstat': MANAGE,
  info: 'anybody',
  'wait 0 0': 'anybody',
  role: 'anybody',
  'cluster info': 'anybody',
  'sentinel get-master-addr-by-name a': 'anybody',
  'sentinel master a': 'anybody',
  'sentinel masters': 'anybody',
  'sentinel replicas a': 'anybody',
  'sentinel slaves a': 'anybody',
  'sentinel sentinels a': 'anybody',
  'sentinel ckquorum a': 'anybody',
  'client tracking off': 'anybody',
  'client trackinginfo': 'anybody',
  'client getredir': 'anybody',
  'client caching yes': 'anybody',
  "eval redis.call('set',KEYS[1],1) 1 k": [WRITE, READ],
  "eval_ro redis.call('get',KEYS[1]) 1 k": READ,
  'evalsha e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0': 'anybody',
  'evalsha_ro e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0': 'anybody',
  'script load return(1)': 'anybody',
  'script exists a': 'anybody',
  'script flush': MANAGE,
  'script kill': 'anybody',
  'function flush': 'anybody',
  time: 'anybody',
  lastsave: 'anybody',
  'slowlog get': 'anybody',
  'slowlog len': 'anybody',
  'slowlog reset': 'anybody',
  'latency latest': 'anybody',
  'latency history a': 'anybody',
  'latency reset': 'anybody',
  multi: 'anybody',
  exec: 'anybody',
  discard: 'anybody',
  'watch k': READ,
  unwatch: 'anybody',
  'subscribe c': READ,
  'psubscribe c*': READ,
  'ssubscribe c': READ,
  unsubscribe: 'anybody',
  punsubscribe: 'anybody',
  sunsubscribe: 'anybody',
  'publish c m': WRITE,
  'spublish c m': WRITE,
  'pubsub channels': READ,
  'pubsub numsub c': READ,
  'pubsub numpat': 'anybody',
  'pubsub shardchannels': READ,
  'pubsub shardnumsub c': READ,
};

const rulesOf = (needed: Needed): readonly string[] => [needed].flat();
const userFor = (needed: Needed): string =>
  rulesOf(needed)
    .join('-')
    .replaceAll(/[^a-z-]/g, '.');
/** For each needed rule, broad rules that do not include it, so that a check of the wrong action is detected. */
const ALL_BUT: Readonly<Record<string, readonly string[]>> = {
  [READ]: ['write *', 'monitor', 'read defaul', 'read other*'],
  [WRITE]: ['read *', 'monitor', 'write other*'],
  [DESCRIBE]: ['read,write other*', 'admin other*'],
  [ADMIN]: ['read,write *', 'monitor', 'admin other*'],
  'admin absent': ['read,write *', 'monitor', 'admin default'],
  monitor: ['read,write *', 'admin default'],
  [DEPLOY]: ['read,write *', 'monitor', 'admin default'],
  [MANAGE]: ['read,write *', 'monitor', 'admin default'],
};
/** Returns the name of a user who lacks one of the needed rules. */
const userWithout = (needed: Needed): string => `no.${userFor(rulesOf(needed)[0])}`;

type Outcome = 'unauthorized' | 'forbidden' | 'let in';
const outcomeOf = (code: unknown): Outcome => (code === 'unauthorized' || code === 'forbidden' ? code : 'let in');

let gateway: TestGateway;
beforeAll(async () => {
  gateway = await startTestGateway();
  const add = async (name: string, allow: readonly string[], authorization?: string): Promise<void> => {
    const headers = { 'content-type': 'application/json', ...(authorization && { authorization }) };
    const body = JSON.stringify({ password: 'right', allow });
    const { status } = await fetch(`${gateway.url}/v1/users/${name}`, { method: 'PUT', headers, body });
    expect([name, status]).toEqual([name, 204]);
  };
  await add('root', ['admin']);
  const root = basic('root', 'right');
  await add('anybody', ['read other'], root);
  const all = [
    ...Object.values(ROUTES),
    ...[...Object.values(CALLS), ...Object.values(PATTERNS)].map(([needs]) => needs),
    ...Object.values(OTHER_COMMANDS),
  ];
  const needed = new Map(
    all
      .map((each) => (typeof each === 'object' && 'needs' in each ? each.needs : each))
      .map((each) => [userFor(each), each]),
  );
  for (const [name, rules] of needed) {
    if (rules === 'open' || rules === 'anybody') continue;
    await add(name, rulesOf(rules), root);
    await add(userWithout(rules), ALL_BUT[rulesOf(rules)[0]], root);
  }
});
afterAll(async () => {
  await gateway.stop();
});

const basic = (name: string, password: string): string =>
  `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}`;

/** Each attempt uses a new name, since wrong passwords for one name are throttled. */
let strangers = 0;
const stranger = (): string => `stranger-${strangers++}`;

/** Returns the outcomes without credentials, with a wrong password, without the permission, and with it. */
const outcomesOf = async (
  needed: Needed,
  attempt: (user: { readonly name: string; readonly password: string } | null) => Promise<Outcome>,
): Promise<readonly Outcome[]> => {
  const without = needed === 'anybody' || needed === 'open' ? 'anybody' : userWithout(needed);
  const allowed = needed === 'anybody' || needed === 'open' ? 'anybody' : userFor(needed);
  return [
    await attempt(null),
    await attempt({ name: stranger(), password: 'wrong' }),
    await attempt({ name: without, password: 'right' }),
    await attempt({ name: allowed, password: 'right' }),
  ];
};

const expected = (needed: Needed): readonly Outcome[] => {
  if (needed === 'open') return ['let in', 'let in', 'let in', 'let in'];
  return ['unauthorized', 'unauthorized', needed === 'anybody' ? 'let in' : 'forbidden', 'let in'];
};

describe('access control of REST', () => {
  test('is tested for every route', () => {
    const registered = gateway.routes.filter((route) => /^(GET|POST|PUT|DELETE|PATCH) /.test(route));
    const known = new Set(Object.keys(ROUTES));
    expect(registered.filter((route) => !known.has(route))).toEqual([]);
  });

  test.each(Object.entries(ROUTES))('%s', async (route, row) => {
    if (!gateway.routes.includes(route)) return;
    const { needs, body, path }: Request = typeof row === 'object' && 'needs' in row ? row : { needs: row };
    const [method, url] = route.split(' ');
    const values: Record<string, string> = { topic: 'default', view: 'default', partition: '0', position: '0:1' };
    const filled = path ?? url.replaceAll(/:(\w+)/g, (_all, name: string) => values[name] ?? 'absent');
    const outcomes = await outcomesOf(needs, async (user) => {
      const response = await fetch(`${gateway.url}${filled}`, {
        method,
        headers: {
          ...(user && { authorization: basic(user.name, user.password) }),
          ...(typeof body === 'object' && { 'content-type': 'application/json' }),
        },
        ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
      });
      await response.body?.cancel();
      return response.status === 401 ? 'unauthorized' : response.status === 403 ? 'forbidden' : 'let in';
    });
    expect(outcomes).toEqual(expected(needs));
  });
});

test('a tail over WebSocket needs the right to read', async () => {
  const outcomes = await outcomesOf(READ, (user) => {
    const upgrade = {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': randomBytes(16).toString('base64'),
    };
    const headers = { ...upgrade, ...(user && { authorization: basic(user.name, user.password) }) };
    return new Promise((resolve, reject) => {
      const upgradeRequest = get(
        `${gateway.url}/v1/topics/default/tail`,
        { headers, agent: false },
        ({ statusCode }) => {
          upgradeRequest.destroy();
          resolve(statusCode === 401 ? 'unauthorized' : statusCode === 403 ? 'forbidden' : 'let in');
        },
      );
      upgradeRequest.on('upgrade', (_response, socket) => {
        socket.destroy();
        resolve('let in');
      });
      upgradeRequest.on('error', reject);
    });
  });
  expect(outcomes).toEqual(expected(READ));
});

describe('access control of the native protocol', () => {
  const hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'test', addresses: {} };
  const codeOf = (error: unknown): unknown => (error as { code: unknown }).code;
  const call = async (connection: Connection, name: keyof typeof CALLS, request: unknown): Promise<unknown> => {
    const described = gatewayServiceV1[name] as RequestCall<unknown, unknown> | StreamCall<unknown, unknown>;
    if (!('encodeItem' in described)) return ask(connection, described, request, 5000).then(() => null, codeOf);
    return new Promise((resolve) => {
      const credit = { creditBytes: 1000 };
      const stream = connection.openStream(
        described.method,
        described.encodeRequest(request, connection.level),
        credit,
        {
          item: () => {
            stream.cancel();
            resolve(null);
          },
          end: (error) => resolve(error?.code),
        },
      );
    });
  };

  test.each(Object.entries(CALLS))('%s', async (name, [needs, request]) => {
    const outcomes = await outcomesOf(needs, async (user) => {
      const connection = await tcpTransport.connect(`127.0.0.1:${gateway.nativePort}`, hello, null);
      try {
        if (user !== null) {
          await ask(connection, gatewayLoginV1, { name: user.name, secret: user.password }, 5000);
        }
        const signed = encodeBatch(
          [{ key, value: key, headers: [{ name: 'tideline-user', value: Buffer.from(user?.name ?? '') }] }],
          { createTime: 1 },
        );
        const given = ['append', 'validate', 'needs'].includes(name)
          ? { ...(request as object), batch: signed }
          : request;
        return outcomeOf(await call(connection, name as keyof typeof CALLS, given));
      } catch (error) {
        return outcomeOf(codeOf(error));
      } finally {
        connection.close();
      }
    });
    expect(outcomes).toEqual(expected(needs));
  });

  test('commitOffsets needs the right to read the topics as well as the group', async () => {
    const connection = await tcpTransport.connect(`127.0.0.1:${gateway.nativePort}`, hello, null);
    try {
      await ask(connection, gatewayLoginV1, { name: userFor(READ), secret: 'right' }, 5000);
      const commit = (topic: string): Promise<unknown> =>
        call(connection, 'commitOffsets', { ...member, generation: 1, offsets: [{ topic, partition: 0, offset: 1 }] });
      const codes = [await commit('default'), await commit('wide'), await commit('absent')];
      expect(codes.map(outcomeOf)).toEqual(['let in', 'forbidden', 'forbidden']);
    } finally {
      connection.close();
    }
  });
});

describe('access control of Nest TCP', () => {
  test('is tested for every pattern', () => {
    const [services, access, users] = [GatewayServices, Access, UserAdministration].map((part) =>
      gateway.app.get(part as never, { strict: false }),
    ) as [GatewayServices, Access, UserAdministration];
    const { handlers } = new Patterns(services, access, operationsOf(services, users));
    expect([...handlers.keys()].toSorted()).toEqual(Object.keys(PATTERNS).toSorted());
  });

  test.each(Object.entries(PATTERNS))('%s', async (cmd, [needs, payload]) => {
    const outcomes = await outcomesOf(needs, async (user) => {
      const client = new ClientTCP({ host: '127.0.0.1', port: gateway.nestPort });
      try {
        const login = { user: user?.name, password: user?.password };
        if (user !== null && cmd !== 'login') await firstValueFrom(client.send({ cmd: 'login' }, login));
        await firstValueFrom(client.send({ cmd }, payload), { defaultValue: null });
        return 'let in';
      } catch (error) {
        const { code } = error as { code: unknown };
        expect(isErrorCode(code)).toBe(true);
        return outcomeOf(code);
      } finally {
        client.close();
      }
    });
    expect(outcomes).toEqual(expected(needs));
  });
});

describe('access control of the Redis protocol', () => {
  const outcomeOfReply = (reply: string): Outcome => {
    if (reply.startsWith('-NOPERM ')) return 'forbidden';
    return reply.startsWith('-NOAUTH ') || reply.startsWith('-WRONGPASS ') ? 'unauthorized' : 'let in';
  };
  const entryCommands = [...COMMAND_TABLE.values()].flatMap(
    ({ name, kind, shape: { argsMin } }): [string, Needed][] => {
      if (name in OTHER_COMMANDS || (kind !== 'read' && kind !== 'write' && kind !== 'blocking')) return [];
      const args = ['k', ...Array.from({ length: argsMin }, () => '1')].slice(0, argsMin);
      if (kind === 'blocking') args.splice(-1, 1, '0.01');
      return [[[name, ...args].join(' '), kind === 'read' ? READ : [WRITE, READ]]];
    },
  );

  test('is tested for every command', () => {
    const others = [...COMMAND_TABLE.values()].flatMap(({ name, kind, subcommands }) => {
      if (kind === 'read' || kind === 'write' || kind === 'blocking') return [];
      return subcommands?.map((usage) => `${name} ${usage.split(' ')[0].toLowerCase()}`) ?? [name];
    });
    const known = Object.keys(OTHER_COMMANDS);
    expect(others.filter((command) => !known.some((row) => `${row} `.startsWith(`${command} `)))).toEqual([]);
  });

  test.each([...entryCommands, ...Object.entries(OTHER_COMMANDS)])('%s', async (line, needs) => {
    const outcomes = await outcomesOf(needs, async (user) => {
      const client = await RawRedis.connect(gateway.respPort);
      try {
        if (user !== null) {
          client.write(encodeCommand(['AUTH', user.name, user.password]));
          const answer = await client.next('\r\n');
          if (needs !== 'open' && !answer.startsWith('+OK')) return outcomeOfReply(answer);
        }
        client.write(encodeCommand(line.split(' ')));
        const answer = await client.next('\r\n');
        return outcomeOfReply(answer);
      } finally {
        client.close();
      }
    });
    expect(outcomes).toEqual(expected(needs));
  });
});
