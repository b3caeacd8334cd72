/**
 * Builds derived views on one host, and reports their time, heap and longest turn. It is a process of its own, so that no other memory is
 * counted.
 *
 *   node --expose-gc derived-probe.js ROWS
 */
import { NO_OFFSET, partitionOf, systemClock as clock, systemScheduler as scheduler } from '#kernel';
import { viewDefinitionOf } from '#views';
import { encodeBatch } from '#wire';
import { ViewHost } from '../../apps/materializer/src/view-host.js';
import { MemoryCommandLog } from '../../libs/command-log/src/testing/index.js';
import { PARTITIONS, flightRow, type Row } from './derived-load.js';
import { aggregate, join } from './derived-views.js';
import { TurnWatch } from './longest-turn.js';

const BATCH_RECORDS = 8000;
const rows = Number(process.argv[2]);
const joinedRows = rows / 10;

const topics = ['aggregate', 'join', 'airports'].map((name) => ({ name, partitions: PARTITIONS }));
const log = new MemoryCommandLog({ topics, clock, scheduler });
const host = new ViewHost({ log, clock, scheduler });

const append = async (topic: string, count: number, rowOf: (n: number) => Row): Promise<void> => {
  for (let from = 0; from < count; from += BATCH_RECORDS) {
    const all = Array.from({ length: Math.min(BATCH_RECORDS, count - from) }, (_, i) => rowOf(from + i));
    const records = all.map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) }));
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const own = records.filter(({ key }) => partitionOf(key, PARTITIONS) === partition);
      if (own.length === 0) continue;
      const { lastOffset } = await log.append({ topic, partition }, encodeBatch(own, { createTime: 1 }));
      await host.reader.get({
        view: topic,
        partition,
        key: own[0].key,
        at: { offset: lastOffset, time: null },
        timeoutMs: 60_000,
      });
    }
  }
};

const read = (view: string): Promise<unknown> => {
  const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
  return host.reader.get({ view, partition: 0, key: Buffer.from('A0'), at, timeoutMs: 600_000 });
};

const heapBytes = (): number => {
  for (let i = 0; i < 3; i++) (globalThis as { gc?: () => void }).gc?.();
  return process.memoryUsage().heapUsed;
};

await log.topic('airports');
await append('aggregate', rows, (n) => flightRow(n, 1));
const before = heapBytes();
const began = performance.now();
host.changeProjections([viewDefinitionOf(aggregate)]);
await read(aggregate.name);
const seconds = (performance.now() - began) / 1000;
const heap = (heapBytes() - before) / rows;

await append('airports', 1, () => ({ key: 'A0', value: '{"name":"old"}' }));
await append('join', joinedRows, (n) => ({ key: `flight-${n}`, value: '{"origin":"A0","delay":1}' }));
host.changeProjections([viewDefinitionOf(join)]);
await read(join.name);
heapBytes();
const watch = new TurnWatch();
await append('airports', 1, () => ({ key: 'A0', value: '{"name":"new"}' }));
await read(join.name);
const turn = await watch.end();

const figures = {
  seconds,
  'heap B/row': heap,
  [`longest turn while ${joinedRows} joined rows change ms`]: turn['pause ms'],
};
process.send!(figures);
host.close();
await log.close();
