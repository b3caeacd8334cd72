/**
 * Wrote the data folder beside this file. In a checkout of the release with this folder in test/releases:
 *
 *     npm run build && node dist/test/releases/0.3.0/write-data.js test/releases/0.3.0/stored
 */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import kafkajs from 'kafkajs';
import { TidelineClient, json } from '#client';
import { TIDELINE, askTideline } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { pack, startReleaseNode } from '../release-node.js';
import { ORDERS, PRICES, VIEWS, placed } from './contents.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const [dataDir, views] = [join(folder, 'data'), join(folder, 'views.ts')];
writeFileSync(views, VIEWS);
const options = ['--data-dir', dataDir, '--views', views, '--topics', 'default,orders,revenue-changes'];
const node = await startReleaseNode([TIDELINE, 'start', ...options, '--snapshot-interval-ms', '1000']);
const address = `127.0.0.1:${node.basePort + 1}`;
const tideline = (command: string): Promise<unknown> => askTideline([...command.split(' '), '-a', address]);
const client = await TidelineClient.connect({ addresses: [address] });
const shows = (path: string, text: string): Promise<void> =>
  untilTrue(`${path} to show ${text}`, async () => JSON.stringify(await node.ask('GET', path)).includes(text));

await tideline('topic create prices --compact --retention 1s');
const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${node.basePort + 5}`], logLevel: kafkajs.logLevel.NOTHING });
const producer = kafka.producer();
await producer.connect();
await producer.send({ topic: 'prices', messages: PRICES, compression: kafkajs.CompressionTypes.GZIP });
await producer.disconnect();
await untilTrue(
  'the log of prices to be trimmed',
  async () => {
    // Further writes cause the snapshots that cover the first segment.
    await client.set('prices', 'salt', json({ cents: 80 }));
    return !existsSync(join(dataDir, 'group-0000000004/00000000000000000001.log'));
  },
  60_000,
);

await tideline('topic create abandoned --view none');
await tideline('topic create carts --expired-to abandoned');
await client.set('carts', 'early', 'tea', { ttlMs: 1 });
await shows('/v1/topics/abandoned/records?from=earliest', 'early');

const placeAll = async (cents: number): Promise<void> => {
  await node.ask('POST', '/v1/topics/orders/records', { records: ORDERS.map((key) => placed(key, cents)) });
  const { value, ...event } = placed('o1', 9_000);
  const conditions = [{ key: 'o1', ifAbsent: true }];
  await client.transaction('orders', { conditions, commands: [{ ...event, value: json(value) }] }).catch(() => null);
};
await placeAll(100);
await shows('/v1/topics/revenue-changes/records?from=earliest', '600');
await tideline('topic alter orders --partitions 2 --yes');
await client.set('default', 'lock', 'ada', { ifAbsent: true });
await client.set('default', 'lock', 'bob', { ifAbsent: true }).catch(() => null);

for (const view of ['default', 'orders', 'totals', 'carts', 'revenue-changes'])
  await node.ask('POST', `/v1/views/${view}/snapshots`, {});
await placeAll(20);
await shows('/v1/topics/revenue-changes/records?from=earliest', '720');
await client.set('default', 'lock', 'eve', { ifAbsent: true }).catch(() => null);
await client.set('carts', 'late', 'rice', { ttlMs: 1 });
await shows('/v1/topics/abandoned/records?from=earliest', 'late');
// This entry expires while no node runs.
await client.set('carts', 'last', 'salt', { ttlMs: 5_000 });
await client.close();
// A killed node leaves the most to its next start.
await node.stop('SIGKILL');

rmSync(process.argv[2], { recursive: true, force: true });
pack(dataDir, process.argv[2]);
rmSync(folder, { recursive: true });
