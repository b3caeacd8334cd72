import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { Cluster, TransactionList } from '#api';
import { TidelineClient } from '#client';
import { nodeFileSystem } from '#storage';
import { callTideline } from '../../support/command-call.js';
import { TIDELINE } from '../../support/command-line.js';
import { reservePorts } from '../../support/free-ports.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest } from '../repartition/split-node.js';
import { KafkajsProducers } from './kafkajs-producers.js';
import { POSIX, runsOn } from '../../../libs/kernel/src/testing/index.js';

let node: TestNode;
let producers: KafkajsProducers;

const listed = async (): Promise<TransactionList['transactions']> =>
  (await callRest(node, 'GET', '/transactions')).body.transactions;
const abort = (transactionalId: string, headers = {}) =>
  callRest(node, 'POST', '/transactions/abort', { transactionalId }, headers);
const problems = async (): Promise<Cluster['problems']> => (await callRest(node, 'GET', '/cluster')).body.problems;
const untilProblem = (code: string): Promise<void> =>
  untilTrue(code, async () => (await problems()).some((problem) => problem.code === code));
const tideline = (...args: string[]) => callTideline(['--http', new URL(node.url).host, ...args]);

describe('one node', () => {
  const { roomSync } = nodeFileSystem;
  const dataDir = mkdtempSync(join(tmpdir(), 'tideline-transactions-'));
  let isDiskFull = false;
  const start = async (basePort = 0): Promise<void> => {
    node = await startTestNode({
      topics: ['orders', 'mails'],
      options: { 'data-dir': dataDir, 'base-port': String(basePort) },
    });
    producers = new KafkajsProducers(node.kafkaPort);
  };
  beforeAll(async () => {
    jest
      .spyOn(nodeFileSystem, 'roomSync')
      .mockImplementation((path) => ({ ...roomSync(path), free: isDiskFull ? 0 : 2 ** 40 }));
    await start();
  });
  afterAll(async () => {
    await producers.close();
    await node.stop();
    jest.restoreAllMocks();
    rmSync(dataDir, { recursive: true });
  });

  test('has no transaction to list or abort, and no metrics of them, before the first', async () => {
    expect(await listed()).toEqual([]);
    expect(await abort('nobody')).toMatchObject({ status: 404, body: { code: 'unknown-transaction' } });
    expect(await (await fetch(`${node.url}/metrics`)).text()).not.toMatch(/^tideline_transactions/m);
  });

  const inBash = runsOn(POSIX, 'a printed command in bash') ? test : test.skip;
  inBash('names a transaction that holds reads, with a command that a shell runs as printed', async () => {
    const id = "-it's $(echo) \u001b[31m\u202e\n..";
    const holder = await producers.open(id, 'open', ['orders', 'mails']);
    const harmless = await producers.open('harmless', 'open', ['default']);
    await node.client.append('orders', [{ key: 'behind', value: '1' }]);
    await node.advance('5s');
    await untilProblem('transaction-open');
    expect(await problems()).toEqual([
      {
        code: 'transaction-open',
        detail: expect.stringContaining('reads of orders/0 wait'),
        help: '/troubleshooting#transaction-open',
      },
    ]);
    const places = ['mails', 'orders'].map((topic) => ({ topic, partition: 0, firstOffset: expect.any(Number) }));
    expect(await listed()).toMatchObject([
      { transactionalId: id, partitions: places },
      { transactionalId: 'harmless' },
    ]);
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    expect(metrics).toMatch(/^tideline_transactions_open{topic="orders",partition="0".*} 1$/m);
    expect(Number(/^tideline_transactions_open_seconds{topic="orders".* (.*)$/m.exec(metrics)![1])).toBeGreaterThan(4);

    const [status, list] = await Promise.all([tideline('cluster', 'status'), tideline('transaction', 'list')]);
    expect(list.stdout).toContain('mails/0, orders/0');
    expect((status.stdout + list.stdout).replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    const script = `tideline() { "$0" ${TIDELINE} --http ${new URL(node.url).host} "$@"; }; ${/tideline transaction abort .*/.exec(status.stdout)![0]}`;
    const { stdout } = await promisify(execFile)('bash', ['-c', script, process.execPath]);
    expect(stdout).toMatch(/^the transaction of -it's \$\(echo\) \\u001b.* is aborted\n$/);

    expect(await node.client.get('orders', 'behind')).not.toBeNull();
    expect(await node.client.get('orders', 'open')).toBeNull();
    await expect(holder.commit()).rejects.toThrow();
    expect((await abort(id)).body).toEqual({ aborted: false });
    await harmless.commit();
    await untilTrue('no problem', async () => (await problems()).length === 0);
  });

  test('ends transactions on a full disk by hand, by timeout and by commit, and begins none', async () => {
    await producers.open('by-hand', 'by-hand', ['orders']);
    const committed = await producers.open('committed', 'committed', ['orders']);
    await producers.open('by-timeout', 'by-timeout', ['orders'], { timeoutMs: 3_000 });
    isDiskFull = true;
    try {
      await untilProblem('disk-full');
      expect((await abort('by-hand')).body).toEqual({ aborted: true });
      await committed.commit();
      await untilTrue('the timeout', async () => (await listed()).length === 0);
      await expect(producers.open('committed', 'next', ['orders'])).rejects.toThrow();
      expect(await listed()).toEqual([]);
      const found = await Promise.all(
        ['by-hand', 'committed', 'by-timeout'].map((key) => node.client.get('orders', key)),
      );
      expect(found.map((entry) => entry !== null)).toEqual([false, true, false]);
    } finally {
      isDiskFull = false;
    }
    await untilTrue('room', async () => (await problems()).length === 0);
  });

  test('aborts a transaction as a new coordinator, on a disk that was full at its start', async () => {
    await producers.open('earlier', 'earlier', ['orders'], { timeoutMs: 2_000 });
    await node.client.append('orders', [{ key: 'later', value: '1' }]);
    await producers.close();
    await node.stop();
    const { basePort, release } = await reservePorts(1);
    isDiskFull = true;
    // The node serves, but is not ready until its disk has room.
    const starting = start(basePort);
    try {
      const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${basePort + 1}`] });
      await untilTrue('a read', () => client.get('orders', 'later').then(Boolean, () => false)).finally(() =>
        client.close(),
      );
    } finally {
      isDiskFull = false;
      await starting.finally(release);
    }
    expect(await node.client.get('orders', 'earlier')).toBeNull();
  });

  test('lets monitors list, and those abort who may write a topic named like the id', async () => {
    await producers.open('billing-1', 'open', ['orders']);
    const as = (name: string) => ({ authorization: `Basic ${btoa(`${name}:secret`)}` });
    const users = { root: ['admin'], watcher: ['monitor'], biller: ['write billing*'] };
    for (const [name, allow] of Object.entries(users))
      await callRest(node, 'PUT', `/users/${name}`, { password: 'secret', allow }, as('root'));
    expect((await callRest(node, 'GET', '/transactions', undefined, as('biller'))).status).toBe(403);
    expect((await callRest(node, 'GET', '/transactions', undefined, as('watcher'))).body.transactions).toHaveLength(1);
    expect((await abort('billing-1', as('watcher'))).status).toBe(403);
    expect((await abort('other', as('biller'))).status).toBe(403);
    expect((await abort('billing-1', as('biller'))).body).toEqual({ aborted: true });
  });
});

test.each([
  ['one node', false],
  ['a split cluster', true],
])('open records count toward the --memory-max of %s until they are aborted', async (_shape, split) => {
  const cluster = await startRealCluster({
    nodes: 1,
    split,
    given: { memory: '4MiB', 'memory-max': '8MiB' },
  });
  const client = await cluster.connect();
  const large = new KafkajsProducers(cluster.launcher.gateways[0].basePort + 5);
  const refusal = () => client.append('default', [{ key: 'small', value: '1' }]).then(() => null, String);
  try {
    await client.createTopic('plain', { view: { kind: 'none' } });
    const messages = [{ key: 'large', value: Buffer.alloc(900_000) }];
    const transaction = await large.open('large', 'first', ['default']);
    for (let i = 0; i < 12; i++) await transaction.send({ topic: 'plain', messages });
    expect(await refusal()).toBeNull();
    await untilTrue('a refusal', () =>
      transaction.send({ topic: 'default', messages }).then(
        () => false,
        () => true,
      ),
    );
    expect(await refusal()).toMatch(
      /with \d+(\.\d)? ?MiB of open and aborted transactions \(tideline transaction list\)/,
    );
    const aborted = await callTideline(['-a', cluster.addresses[0], 'transaction', 'abort', 'large']);
    expect(aborted).toEqual({ code: 0, stderr: '', stdout: 'the transaction of large is aborted\n' });
    await untilTrue('room', async () => (await refusal()) === null);
  } finally {
    await large.close();
    await client.close();
    await cluster.stop();
  }
});
