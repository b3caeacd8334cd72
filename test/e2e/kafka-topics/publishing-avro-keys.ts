import { expect, test } from '@jest/globals';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import avro, { type Schema } from 'avsc';
import type { Cluster } from '#api';
import { KafkaCommandLog, type BrokerAddress } from '#kafka-log';
import { asOffset, partitionOf, systemClock, systemScheduler } from '#kernel';
import { decodeFrom } from '#wire';
import { createAnew } from '../../../libs/kafka-log/src/testing/index.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const KEY: Schema = { type: 'record', name: 'Key', fields: [{ name: 'id', type: 'long' }] };
const KAFKAS_PARTITIONS = 4;

const framed = (schema: Schema, value: unknown): Buffer =>
  Buffer.concat([Buffer.of(0, 0, 0, 0, 1), avro.Type.forSchema(schema).toBuffer(value)]);
const textOf = (key: Buffer | null, value: Buffer | null): string =>
  `${key?.toString('hex')}=${value?.toString('hex')}`;

/** Starts a registry in which each subject has this many equal versions, and returns the options of a node that publishes the topic. */
const optionsFor = async (
  topic: string,
  kafka: BrokerAddress,
  versions: Record<string, number>,
): Promise<Record<string, string>> => {
  const registry = createServer((request, response) => {
    const [, side, wanted] = /-(key|value)\/versions\/(\w+)/.exec(request.url!)!;
    const version = wanted === 'latest' ? versions[side] : Number(wanted);
    const found = { id: version, version, schema: JSON.stringify(side === 'key' ? KEY : 'int') };
    response.writeHead(version > 0 ? 200 : 404, { connection: 'close' }).end(JSON.stringify(version > 0 ? found : {}));
  });
  await new Promise<void>((resolve) => registry.listen(0, '127.0.0.1', resolve));
  const folder = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  cleanups.push(() => (registry.close(), rmSync(folder, { recursive: true })));
  const config = join(folder, 'client.properties');
  writeFileSync(config, `schema.registry.url=http://127.0.0.1:${(registry.address() as AddressInfo).port}`);
  return {
    kafka: `127.0.0.1:${kafka.port}`,
    'kafka-config': config,
    'kafka-publish': topic,
    'kafka-avro': topic,
    'data-dir': join(folder, 'data'),
  };
};

/** Waits until Kafka's topic has this many committed records, and returns those of each partition. */
const arrivedIn = async (
  topic: string,
  address: BrokerAddress,
  partitions: number,
  count: number,
): Promise<string[][]> => {
  const access = { seeds: [address], tls: null, sasl: null };
  const kafka = new KafkaCommandLog({
    access,
    topics: [topic],
    isWritable: false,
    clock: systemClock,
    scheduler: systemScheduler,
  });
  const all = Array.from({ length: partitions }, () => ({ next: asOffset(1), texts: [] as string[] }));
  await untilTrue(`${count} records of ${topic}`, async () => {
    for (const [partition, each] of all.entries()) {
      const page = await kafka
        .fetch({ topic, partition }, each.next, { maxBytes: 1 << 20, maxWaitMs: 0 })
        .catch(() => null);
      if (page === null) continue;
      each.texts.push(
        ...[...decodeFrom(page.batches, each.next, {})].flat().map(({ key, value }) => textOf(key, value)),
      );
      each.next = page.nextOffset;
    }
    return all.flatMap(({ texts }) => texts).length >= count;
  }).finally(() => kafka.close());
  return all.map(({ texts }) => texts);
};

const problemsOf = async (node: TestNode): Promise<string> => {
  const { problems } = (await (await fetch(`${node.url}/v1/cluster`)).json()) as Cluster;
  return problems.map(({ code, detail }) => `${code}: ${detail}`).join('\n');
};

/** A node publishes topics whose keys have a subject to the Kafka at this address. */
export const publishingAvroKeysTests = (address: () => BrokerAddress): void => {
  test("each encoded key arrives once and in order in Java's partition, also beside records that are refused", async () => {
    await createAnew(address(), 'keyed', KAFKAS_PARTITIONS, { 'cleanup.policy': 'compact' });
    const options = { ...(await optionsFor('keyed', address(), { key: 1, value: 1 })), 'kafka-skip-refused': 'keyed' };
    const node = await startTestNode({ topics: ['keyed:3'], options });
    try {
      const written = Array.from({ length: 120 }, (_, n) => ({ id: n % 40, value: n < 100 ? n : null }));
      const records = written.map(({ id, value }) => ({
        key: String(id),
        value: value === null ? null : String(value),
      }));
      // A compacted topic refuses a record without a key.
      const refused = [
        { key: null, value: '1' },
        { key: 'ann', value: '1' },
      ];
      await node.client.append('keyed', [...records.slice(0, 60), ...refused, ...records.slice(60)]);
      await untilTrue('the skipped records', async () => (await problemsOf(node)).includes('refused 2 of its records'));

      const expected = Array.from({ length: KAFKAS_PARTITIONS }, (): string[] => []);
      for (const { id, value } of written) {
        const key = framed(KEY, { id });
        expected[partitionOf(key, KAFKAS_PARTITIONS)].push(textOf(key, value === null ? null : framed('int', value)));
      }
      const byKey = (texts: string[]): string[] =>
        texts.toSorted((a, b) => a.split('=')[0].localeCompare(b.split('=')[0]));
      const arrived = await arrivedIn('keyed', address(), KAFKAS_PARTITIONS, written.length);
      expect(arrived.map(byKey)).toEqual(expected.map(byKey));
    } finally {
      await node.stop();
    }
  });

  test('published keys keep their form through restarts and new schemas, until an operator accepts the change', async () => {
    const versions = { key: 0, value: 1 };
    const started = { topics: ['early:1'], options: await optionsFor('early', address(), versions) };
    let node = await startTestNode(started);
    const restartWith = async (key: number): Promise<void> => {
      await node.stop();
      versions.key = key;
      node = await startTestNode(started);
    };
    const expected: string[] = [];
    const expectKey = async (key: Buffer): Promise<void> => {
      await node.client.append('early', [{ key: '7', value: '1' }]);
      expected.push(textOf(key, framed('int', 1)));
      expect(await arrivedIn('early', address(), 1, expected.length)).toEqual([expected]);
    };
    const untilReported = (isReported: boolean): Promise<void> =>
      untilTrue(
        `the report is ${isReported}`,
        async () => (await problemsOf(node)).includes('outlet-plain-keys') === isReported,
      );
    try {
      await expectKey(Buffer.from('7'));
      await restartWith(1);
      await untilReported(true);
      await expectKey(Buffer.from('7'));
      expect((await fetch(`${node.url}/v1/topics/early/outlet/accept-gap`, { method: 'POST' })).status).toBe(200);
      await restartWith(1);
      await expectKey(framed(KEY, { id: 7 }));
      await restartWith(2);
      await expectKey(framed(KEY, { id: 7 }));
      await untilReported(false);
    } finally {
      await node.stop();
    }
  });
};
