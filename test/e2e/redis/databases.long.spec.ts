import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { Redis as Redis6 } from 'ioredis-6';
import { createSentinel } from 'redis-6';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { RawRedis } from './support/raw-redis.js';

const RESP_PORT_OFFSET = 3;

let cluster: RealCluster;
let ports: readonly number[];
let url: string;
let nodes: RawRedis[];
beforeAll(async () => {
  // The nodes are processes: in a worker, their copies of the large string would cause full collections of its heap, for seconds.
  // On one thread, three nodes could take longer over a value of 8 MiB than a command of Redis waits.
  cluster = await startRealCluster({ killable: 'all' });
  ports = cluster.launcher.gateways.map(({ basePort }) => basePort + RESP_PORT_OFFSET);
  url = `http://127.0.0.1:${cluster.launcher.gateways[0].basePort}/v1/topics`;
});
afterAll(() => cluster.stop());
beforeEach(async () => {
  nodes = await Promise.all(ports.map((port) => RawRedis.connect(port)));
});
afterEach(() => {
  for (const node of nodes) node.close();
});

const hasTopic = async (name: string): Promise<boolean> => (await fetch(`${url}/${name}`)).ok;

describe('of the sixteen databases', () => {
  test('an unused one is empty, and gets no topic from being read or flushed', async () => {
    const commands = 'SELECT 15\r\nGET a\r\nHLEN a\r\nDBSIZE\r\nKEYS *\r\nFLUSHDB\r\nFLUSHALL\r\nSELECT 16\r\n';
    expect(await nodes[0].exchange(commands)).toBe(
      '+OK\r\n$-1\r\n:0\r\n:0\r\n*0\r\n+OK\r\n+OK\r\n-ERR DB index is out of range\r\n',
    );
    expect(await hasTopic('redis-15')).toBe(false);
  });

  test('each has its own keys on all nodes, also if they first write at the same time', async () => {
    await nodes[0].command('SET', 'n', 'kept');
    await Promise.all(nodes.slice(0, 2).map((node) => node.exchange('SELECT 1\r\nINCR n\r\n')));
    expect(await nodes[2].exchange('SELECT 1\r\nGET n\r\nFLUSHDB\r\nGET n\r\nSELECT 0\r\nGET n\r\n')).toBe(
      '+OK\r\n$1\r\n2\r\n+OK\r\n$-1\r\n+OK\r\n$4\r\nkept\r\n',
    );
    expect(await (await fetch(`${url}/redis-1`)).json()).toMatchObject({ retention: 'state' });
  });

  test('COPY takes an entry with its time to live to another one, and replaces only if it is told to', async () => {
    await nodes[0].exchange('HSET original f v\r\nEXPIRE original 1000\r\n');
    const copies =
      'COPY original twin DB 1\r\nHSET original g w\r\nCOPY original twin DB 1\r\nCOPY absent twin DB 1\r\n';
    expect(await nodes[0].exchange(`${copies}EXISTS twin\r\n`)).toBe(':1\r\n:1\r\n:0\r\n:0\r\n:0\r\n');
    expect(await nodes[1].exchange('SELECT 1\r\nHLEN twin\r\nTTL twin\r\n')).toMatch(
      /^\+OK\r\n:1\r\n:(1000|9\d\d)\r\n$/,
    );
    expect(await nodes[0].exchange('COPY original twin DB 1 REPLACE\r\nSELECT 1\r\nHLEN twin\r\n')).toBe(
      ':1\r\n+OK\r\n:2\r\n',
    );
  });
});

describe('keyspace events', () => {
  test('reach the subscribers of each node once for an expired key, also in a new database, and never for a deleted one', async () => {
    const listeners = nodes.slice(1);
    for (const listener of listeners) {
      listener.write('PSUBSCRIBE __keyevent@*__:expired\r\n');
      await listener.next(':1\r\n');
    }
    await nodes[0].exchange('SELECT 2\r\nMSET a 1 b 1 c 1\r\nEXPIRE a 0\r\nPEXPIREAT b 5 NX\r\nGETEX c EXAT 5\r\n');
    await nodes[0].exchange(
      'SELECT 2\r\nSET deleted 1 PX 300\r\nDEL deleted\r\nSET first 1 PX 500\r\nSET last 1 PX 800\r\n',
    );
    for (const listener of listeners) {
      expect((await listener.next('last\r\n')).match(/@2__:expired\r\n\$\d+\r\n\w+/g)).toEqual([
        '@2__:expired\r\n$5\r\nfirst',
        '@2__:expired\r\n$4\r\nlast',
      ]);
    }
  });

  test('tell an evicted key from an expired one', async () => {
    const body = JSON.stringify({ name: 'redis-3', view: { maxEntries: 1 } });
    expect((await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).ok).toBe(true);
    await nodes[1].exchange('SELECT 3\r\nSET old 1\r\nGET old\r\n');
    nodes[1].write('SUBSCRIBE __keyspace@3__:old\r\n');
    await nodes[1].next(':1\r\n');
    await nodes[0].exchange('SELECT 3\r\nSET new 1\r\n');
    expect(await nodes[1].next('ed\r\n')).toContain('evicted');
  });

  test('are confirmed by CONFIG SET only if they exist', async () => {
    const set = (value: string): Promise<string> => nodes[0].command('CONFIG', 'SET', 'notify-keyspace-events', value);
    expect([await set('Ex'), await set('KEe')]).toEqual(['+OK\r\n', '+OK\r\n']);
    for (const value of ['KEA', 'Egx', 'x', '']) expect(await set(value)).toMatch(/^-ERR CONFIG SET failed/);
  });
});

describe('Sentinel', () => {
  const sentinels = (): { host: string; port: number }[] => [{ host: '127.0.0.1', port: ports[0] }];

  test('lists the other nodes as replicas', async () => {
    const listed = async (): Promise<number[]> =>
      [...(await nodes[0].command('SENTINEL', 'REPLICAS', 'mymaster')).matchAll(/\nport\r\n\$\d+\r\n(\d+)/g)].map(
        ([, port]) => Number(port),
      );
    await untilTrue('two replicas', async () => (await listed()).length === 2);
    expect(new Set(await listed())).toEqual(new Set(ports.slice(1)));
  });

  test('lets ioredis and node-redis read from a replica', async () => {
    await nodes[0].command('SET', 'shared', 'value');
    const options = { sentinels: sentinels(), name: 'mymaster', role: 'slave' } as const;
    for (const client of [new Redis(options), new Redis6(options) as unknown as Redis]) {
      expect(await client.get('shared')).toBe('value');
      client.disconnect();
    }
    const pool = await createSentinel({
      name: 'mymaster',
      sentinelRootNodes: sentinels(),
      replicaPoolSize: 1,
    }).connect();
    expect(await pool.get('shared')).toBe('value');
    await pool.close();
  });
});

test('a string of 8 MiB is replicated, and a command on another node may not make it longer', async () => {
  const bytes = 8 * 1024 * 1024;
  expect(await nodes[0].command('SET', 'k', Buffer.alloc(bytes - 1))).toBe('+OK\r\n');
  expect(await nodes[1].exchange('APPEND k x\r\nAPPEND k y\r\n')).toMatch(/^:8388608\r\n-ERR .*--record-bytes-max/);
  expect(await nodes[2].exchange('GETRANGE k -1 -1\r\nDEL k\r\n')).toBe('$1\r\nx\r\n:1\r\n');
});
