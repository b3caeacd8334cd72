import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { KafkaCommandLog } from '#kafka-log';
import { fold } from '#views';
import { ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import {
  COMPACTED,
  REMOVALS,
  RETAINED,
  broker,
  closeAll,
  compact,
  counted,
  first,
  openBroker,
  pay,
  payments,
  release,
  second,
  trim,
} from './counting-nodes.js';

beforeEach(openBroker);
afterEach(closeAll);

test.each(REMOVALS)(
  'a version that would forget %s events is rejected, unless it may',
  async (word, configs, remove) => {
    const partition = await counted(configs);
    await first.start(release(2));
    await first.counts(3);
    remove(partition);
    await first.start(release(3));
    await first.refuses(new RegExp(`version 3 would forget what version 2 has counted.* ${word}`));
    expect(first.problems).toEqual(['view-rejected count', 'view-rejected totals']);
    await first.start([...release(2), ...release(3)]);
    await first.counts(3);
    await first.start(release(3, RETAINED));
    await first.counts(1);
  },
);

test('a new view begins with what Kafka has, and so does its next version while nothing more is trimmed', async () => {
  const [partition] = broker.create('payments', 1);
  pay(partition, 3);
  trim(partition);
  for (const version of [1, 2]) {
    await first.start(release(version));
    await first.counts(1);
    expect(await first.ask('views/totals')).toContain('"eventsSince"');
    expect(first.problems).toEqual([]);
  }
});

test.each(REMOVALS)(
  "a node that joins or returns after events were %s takes another's states",
  async (_, configs, remove) => {
    const partition = await counted(configs);
    remove(partition);
    await second.start(release(1));
    await second.counts(3);
    await second.stop();
    pay(partition, 3);
    await first.counts(6);
    remove(partition);
    await second.start(release(1));
    await second.counts(6);
    expect(second.problems).toEqual([]);
  },
);

test.each(['stopped', 'running'])(
  'views whose unread events were trimmed while the node was %s say so',
  async (state) => {
    const partition = await counted();
    if (state === 'stopped') await first.stop();
    pay(partition, 3);
    trim(partition);
    if (state === 'stopped') await first.start(release(1));
    await first.refuses(/view (totals@1|count), partition 0 cannot be built: its log begins at offset 6/);
    expect(first.problems).toEqual(['view-unbuildable count', 'view-unbuildable totals']);
    await first.start(release(2, RETAINED));
    await first.counts(1);
  },
);

test('views whose unread events were compacted keep their states, and stay reported', async () => {
  const partition = await counted(COMPACTED);
  await first.stop();
  pay(partition, 3);
  compact(partition);
  for (let starts = 0; starts < 2; starts++) {
    await first.start(release(1));
    await first.counts(4);
    expect(first.problems).toEqual(['view-incomplete count', 'view-incomplete totals']);
  }
});

test('states that differ between nodes are reported', async () => {
  await counted();
  const other = fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid: (n) => n + 2 } });
  await second.start([other, release(1)[1]], { 'digest-interval-ms': '100' });
  await untilTrue('the report', async () => second.problems.length > 0);
  expect(second.problems).toEqual(['view-differs totals']);
});

test.each(['stopped', 'running'])(
  'a partition that is added while the node is %s is read, and a moved key reported',
  async (state) => {
    await counted();
    if (state === 'stopped') await first.stop();
    const added = new ScriptedPartition();
    broker.topics.get('payments')!.partitions.push(added);
    added.append({ key: Buffer.from('bob'), value: Buffer.from('{"cents":1}') });
    if (state === 'stopped') await first.start(release(1));
    else await first.app!.get(KafkaCommandLog).barrier({ topic: 'payments', partition: 1 });
    await first.until('views/totals/entries/bob', /^1$/);
    expect([await first.ask('views/totals/entries/ann'), first.problems]).toEqual(['3', []]);
    pay(added);
    for (const version of [null, 1, 2]) {
      if (version !== null) await first.start(release(version));
      await first.until('views/count/entries/all', /^{"n":5}$/);
      await first.until('views/totals/entries/bob', /^1$/);
      expect(first.problems).toEqual(['view-keys-moved totals']);
    }
  },
);

test.each(['added', 'empty'])(
  'an %s partition that is filled and trimmed during an outage is reported',
  async (kind) => {
    const partitions = broker.create('payments', kind === 'added' ? 1 : 2);
    pay(partitions[0], 3);
    await first.start(release(1));
    await first.counts(3);
    await first.stop();
    pay((partitions[1] ??= new ScriptedPartition()), 3);
    trim(partitions[1]);
    for (let starts = 0; starts < 2; starts++) {
      await first.start(release(1));
      await first.ask('views/count/entries/all');
      await untilTrue(
        'the reports',
        async () => first.problems.filter((each) => each.startsWith('view-incomplete')).length === 2,
      );
    }
  },
);

test('a partition that Kafka had emptied before a view began is not reported after a restart', async () => {
  const partitions = broker.create('payments', 2);
  for (const partition of partitions) pay(partition, 3);
  partitions[1].logStart = partitions[1].end;
  for (let starts = 0; starts < 2; starts++) {
    await first.start(release(1));
    await first.counts(3);
    expect(first.problems).toEqual([]);
  }
});
