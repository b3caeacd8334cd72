import { expect, test } from '@jest/globals';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import avro, { type Schema } from 'avsc';
import type { Cluster } from '#api';
import { KafkaCommandLog, type BrokerAddress } from '#kafka-log';
import { asOffset, systemClock, systemScheduler } from '#kernel';
import { decodeFrom, type LogRecord } from '#wire';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { startTestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

/** Each version of a subject has one more of these fields. Its id is its number. */
const FIELDS = ['a', 'b', 'c'].map((name) => ({ name, type: 'int', default: 0 }));
const schemaOf = (version: number): Schema => ({ type: 'record', name: 'Row', fields: FIELDS.slice(0, version) });

const textOf = ({ key, value }: LogRecord): string => {
  if (value === null) return `${key} deleted`;
  const row: unknown = avro.Type.forSchema(schemaOf(value.readUInt32BE(1))).fromBuffer(value.subarray(5));
  return `${key} ${JSON.stringify(row)}`;
};

/** A node publishes two topics as Avro to the Kafka at this address. One stops at a value that does not fit, and the other skips it. */
export const publishingAvroTest = (address: () => BrokerAddress): void =>
  test('Avro is published by the latest schema, and a value that fits no version stops the outlet or is skipped', async () => {
    let version = 0;
    const registry = createServer((request, response) => {
      const isKnown = version > 0 && /^\/subjects\/(strict|lenient)-value\/versions\/latest$/.test(request.url!);
      const latest = { id: version, version, schema: JSON.stringify(schemaOf(version)) };
      response.writeHead(isKnown ? 200 : 404, { connection: 'close' }).end(JSON.stringify(isKnown ? latest : {}));
    });
    await new Promise<void>((resolve) => registry.listen(0, '127.0.0.1', resolve));
    const folder = mkdtempSync(join(tmpdir(), 'tideline-test-'));
    cleanups.push(() => (registry.close(), rmSync(folder, { recursive: true })));
    const [config, topics] = [join(folder, 'client.properties'), ['strict', 'lenient']];
    writeFileSync(config, `schema.registry.url=http://127.0.0.1:${(registry.address() as AddressInfo).port}`);
    const options = {
      kafka: `127.0.0.1:${address().port}`,
      'kafka-publish': topics.join(),
      'kafka-avro': topics.join(),
      'kafka-skip-refused': 'lenient',
    };
    await expect(startTestNode({ options })).rejects.toThrow(/--kafka-avro needs schema.registry.url/);
    const node = await startTestNode({
      topics: topics.map((topic) => `${topic}:1`),
      options: { ...options, 'kafka-config': config },
    });
    const access = { seeds: [address()], tls: null, sasl: null };
    const time = { clock: systemClock, scheduler: systemScheduler };
    const kafka = new KafkaCommandLog({ access, topics, isWritable: false, ...time });

    const untilProblem = (like: RegExp): Promise<void> =>
      untilTrue(String(like), async () => {
        const { problems } = (await (await fetch(`${node.url}/v1/cluster`)).json()) as Cluster;
        return problems.some(({ detail }) => like.test(detail));
      });
    const write = async (...values: (string | null)[]): Promise<void> => {
      const records = values.map((value) => ({ key: 'k', value }));
      for (const topic of topics) await node.client.append(topic, records);
    };
    const [arrived, next] = [
      { strict: [] as string[], lenient: [] as string[] },
      { strict: 1, lenient: 1 },
    ];
    const expectNext = async (topic: 'strict' | 'lenient', ...texts: string[]): Promise<void> => {
      await untilTrue(`the records of ${topic}`, async () => {
        const [from, limits] = [asOffset(next[topic]), { maxBytes: 1 << 20, maxWaitMs: 0 }];
        const page = await kafka.fetch({ topic, partition: 0 }, from, limits).catch(() => null);
        if (page === null) return false;
        arrived[topic].push(...[...decodeFrom(page.batches, from, {})].flat().map(textOf));
        next[topic] = page.nextOffset;
        return arrived[topic].length >= texts.length;
      });
      expect(arrived[topic].splice(0)).toEqual(texts);
    };
    try {
      await write('{"a":1}', null);
      await untilProblem(/strict-value .* there is no such subject/);
      version = 1;
      for (const topic of ['strict', 'lenient'] as const) await expectNext(topic, 'k {"a":1}', 'k deleted');

      // The running outlet remembers version 1, and must not skip a value of version 2 for that.
      version = 2;
      await write('{"b":2}', '{"c":3}', '{"a":4}', 'no JSON', '{"a":5}');
      await expectNext('lenient', 'k {"a":0,"b":2}', 'k {"a":4,"b":0}', 'k {"a":5,"b":0}');
      await untilProblem(/topic strict .* version 2 of subject strict-value: the value has the field "c"/);
      await expectNext('strict', 'k {"a":0,"b":2}');

      version = 3;
      await untilProblem(/topic strict .* the value is no JSON/);
      expect((await fetch(`${node.url}/v1/topics/strict/outlet/accept-gap`, { method: 'POST' })).status).toBe(200);
      await expectNext('strict', 'k {"a":0,"b":0,"c":3}', 'k {"a":4,"b":0,"c":0}', 'k {"a":5,"b":0,"c":0}');
      await untilProblem(/topic lenient: .* refused 2 of its records/);
    } finally {
      await kafka.close();
      await node.stop();
    }
  });
