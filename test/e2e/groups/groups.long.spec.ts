import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import request from 'supertest';
import { TidelineClient, type RecordHandler, type TailRecord } from '#client';
import { OnRecord, TidelineModule } from '#client/nest';
import { systemClock, systemScheduler } from '#kernel';
import {
  describeGroups,
  heartbeat,
  joinGroup,
  leaveGroup,
  offsetCommit,
  offsetFetch,
  readAssignment,
  readSubscription,
  syncGroup,
  writeAssignment,
  writeSubscription,
} from '#kafka';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

const TOPIC = 'orders';
const PARTITIONS = 4;
const RECORDS = 40;
const TIMES = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };

let gateway: TestGateway;
let client: TidelineClient;
const hosts: ViewHost[] = [];
beforeAll(async () => {
  gateway = await startTestGateway({
    topics: [{ name: 'default' }, { name: TOPIC, partitions: PARTITIONS }],
    viewQuery: (log) => {
      const host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler });
      hosts.push(host);
      return host.reader;
    },
  });
  client = await TidelineClient.connect({ addresses: [`127.0.0.1:${gateway.nativePort}`] });
});
afterAll(async () => {
  await client.close();
  await gateway.stop();
  for (const host of hosts) host.close();
});

let appended = 0;
const append = async (): Promise<void> => {
  const records = Array.from({ length: RECORDS }, (_, n) => ({ key: `k${n}`, value: `${appended + n}` }));
  appended += RECORDS;
  await client.append(TOPIC, records);
};
const stateOf = async (group: string) => {
  const { body } = await request(gateway.server).get(`/v1/groups/${group}`);
  return body as {
    readonly lag: number;
    readonly state: string;
    readonly members: readonly { readonly partitions: readonly object[] }[];
    readonly partitions?: readonly { readonly committedOffset: number | null }[];
  };
};
const partitionCountsOf = async (group: string): Promise<number[]> => {
  const { members = [] } = await stateOf(group);
  return members.map(({ partitions }) => partitions.length).toSorted((a, b) => a - b);
};

/** Starts a consumer that records the positions it receives. */
const consume = (group: string, handler: RecordHandler = () => undefined) => {
  const stop = new AbortController();
  const seen: string[] = [];
  const ended = client.consume(TOPIC, { group, signal: stop.signal }, async (record, context) => {
    seen.push(`${record.partition}:${record.offset}`);
    await handler(record, context);
  });
  // A test that fails before it awaits this promise reports its own error, not an unhandled rejection.
  ended.catch(() => undefined);
  return {
    seen,
    ended,
    stop: () => {
      stop.abort();
      return ended;
    },
  };
};

describe('SDK consumers', () => {
  test('share the partitions, take over from one that leaves, and resume at committed offsets', async () => {
    await append();
    const first = consume('billing');
    await untilTrue('all records to be read', async () => first.seen.length === RECORDS);
    const second = consume('billing');
    await untilTrue(
      'both consumers to have partitions',
      async () => (await partitionCountsOf('billing')).join() === '2,2',
    );
    await append();
    await untilTrue('the new records to be read', async () => first.seen.length + second.seen.length === 2 * RECORDS);
    expect(second.seen.length).toBeGreaterThan(0);
    await first.stop();
    await append();
    await untilTrue('the last records to be read', async () => first.seen.length + second.seen.length === 3 * RECORDS);
    await second.stop();
    expect(new Set([...first.seen, ...second.seen]).size).toBe(3 * RECORDS);
    expect(await stateOf('billing')).toMatchObject({ state: 'empty', lag: 0, members: [] });
  });

  test('get a record again whose handler has failed, and its transaction takes effect once', async () => {
    const count: RecordHandler = (_record, { transaction }) =>
      transaction('default', { commands: [{ key: 'count', op: { name: 'incrby', args: [Buffer.from('1')] } }] });
    let left = 5;
    const failing = consume('counting', async (record, context) => {
      await count(record, context);
      if (--left === 0) throw new Error('the handler has failed');
    });
    await expect(failing.ended).rejects.toThrow('the handler has failed');
    const next = consume('counting', count);
    await untilTrue('the group to have no lag', async () => (await stateOf('counting')).lag === 0);
    await next.stop();
    expect((await client.get('default', 'count'))?.value.toString()).toBe(String(appended));
    expect(failing.seen.length + next.seen.length).toBeGreaterThan(appended);
  });

  test('that start at latest miss no records appended between two runs', async () => {
    const latest = async (handler: RecordHandler, until: () => Promise<boolean>): Promise<void> => {
      const stop = new AbortController();
      const options = { group: 'latest', from: 'latest', signal: stop.signal } as const;
      const ended = client.consume(TOPIC, options, handler);
      await untilTrue('the consumer to come so far', until);
      stop.abort();
      await ended;
    };
    const isCommitted = async (): Promise<boolean> => {
      const { partitions = [] } = await stateOf('latest');
      return partitions.filter(({ committedOffset }) => committedOffset !== null).length === PARTITIONS;
    };
    await latest(() => undefined, isCommitted);
    await append();
    let seen = 0;
    await latest(
      () => seen++,
      async () => seen === RECORDS,
    );
  });

  test('get unknown-topic for a topic that does not exist', async () => {
    await expect(client.consume('absent', { group: 'g' }, () => undefined)).rejects.toMatchObject({
      code: 'unknown-topic',
    });
  });
});

describe('a member that uses the Kafka protocol', () => {
  test('shares a group with an SDK consumer', async () => {
    const own = consume('mixed');
    await untilTrue('the consumer to have joined', async () => (await stateOf('mixed')).state === 'stable');
    const kafka = await RawKafka.connect(gateway.kafkaPort);
    const joinRequest = { ...TIMES, groupId: 'mixed', protocolType: 'consumer' };
    const protocols = [{ name: 'range', metadata: writeSubscription([TOPIC]) }];
    const join = (memberId: string) => kafka.ask(joinGroup, { ...joinRequest, memberId, protocols });
    const { errorCode, memberId } = await join('');
    expect(errorCode).toBe(79);
    const joined = await join(memberId);
    const generationId = joined.generationId;
    const member = { groupId: 'mixed', generationId, memberId };
    const isLeader = joined.leader === memberId;
    const assignments = joined.members.map((each, i) => {
      expect(readSubscription(each.metadata)).toEqual([TOPIC]);
      const assignment = writeAssignment([{ topic: TOPIC, partitions: [2 * i, 2 * i + 1] }]);
      return { memberId: each.memberId, assignment };
    });
    const synced = await kafka.ask(syncGroup, { ...member, assignments: isLeader ? assignments : [] });
    const [{ partitions }] = readAssignment(synced.assignment);
    expect(partitions).toHaveLength(2);
    expect(await kafka.ask(heartbeat, member)).toMatchObject({ errorCode: 0 });
    const commit = (generation: number, committedOffset: number) =>
      kafka.ask(offsetCommit, {
        ...member,
        generationId: generation,
        topics: [
          { name: TOPIC, partitions: [{ partition: partitions[0], committedOffset, committedMetadata: 'a word' }] },
          { name: 'absent', partitions: [{ partition: 0, committedOffset: 1, committedMetadata: null }] },
        ],
      });
    const codesOf = ({ topics }: Awaited<ReturnType<typeof commit>>) =>
      topics.map((each) => each.partitions[0].errorCode);
    expect(codesOf(await commit(generationId, 7))).toEqual([0, 3]);
    expect(codesOf(await commit(generationId - 1, 8))).toEqual([22, 3]);
    const found = await kafka.ask(offsetFetch, {
      groups: [{ groupId: 'mixed', topics: [{ name: TOPIC, partitions: [partitions[0]] }] }],
    });
    expect(found.groups[0].topics[0].partitions).toMatchObject([{ committedOffset: 7, metadata: 'a word' }]);
    const described = await kafka.ask(describeGroups, { groups: ['mixed', 'absent'] });
    expect(described.groups).toMatchObject([
      { groupState: 'Stable', protocolData: 'range', members: [{}, {}] },
      { groupState: 'Dead', members: [] },
    ]);
    await kafka.ask(leaveGroup, { groupId: 'mixed', members: [{ memberId, groupInstanceId: null }] });
    await untilTrue('all partitions to be taken over', async () => (await partitionCountsOf('mixed')).join() === '4');
    kafka.close();
    await own.stop();
  });
});

/** The positions of all records that the application's handler received. */
const billed: string[] = [];
@Injectable()
class Billing {
  @OnRecord(TOPIC, { group: 'nest' })
  bill(record: TailRecord): void {
    // The first record fails, so it is delivered again.
    if (billed.push(`${record.partition}:${record.offset}`) === 1) throw new Error('not now');
  }
}

test('an @OnRecord method gets the records of its group, and gets one again when it throws', async () => {
  const tideline = TidelineModule.forRoot({ addresses: [`127.0.0.1:${gateway.nativePort}`] });
  const app = await Test.createTestingModule({ imports: [tideline], providers: [Billing] }).compile();
  app.useLogger(false);
  await app.init();
  await untilTrue('all records to be billed', async () => new Set(billed).size === appended);
  await app.close();
  expect(billed.length).toBeGreaterThan(appended);
  expect(await stateOf('nest')).toMatchObject({ state: 'empty', lag: 0 });
});

describe('consumer groups over REST', () => {
  const put = (group: string, body: object) => request(gateway.server).put(`/v1/groups/${group}/offsets`).send(body);

  test('a group without members can be reset, listed and deleted', async () => {
    const { body } = await put('new', { topic: TOPIC, to: 'latest' }).expect(200);
    expect(body).toMatchObject({ state: 'empty', lag: 0 });
    expect(body.partitions).toHaveLength(PARTITIONS);
    const again = await put('new', { topic: TOPIC, partition: 1, to: 'earliest' }).expect(200);
    expect(again.body.lag).toBeGreaterThan(0);
    const { body: list } = await request(gateway.server).get('/v1/groups').expect(200);
    expect(list.groups).toContainEqual({ group: 'new', state: 'empty', protocol: null, members: 0 });
    await request(gateway.server).delete('/v1/groups/new').expect(204);
    await request(gateway.server).get('/v1/groups/new').expect(404);
  });

  test('the offsets of a group with members cannot be reset', async () => {
    const consumer = consume('busy');
    await untilTrue('the consumer to have joined', async () => (await stateOf('busy')).state === 'stable');
    expect((await put('busy', { topic: TOPIC, to: 'latest' }).expect(409)).body.code).toBe('group-not-empty');
    await consumer.stop();
    await put('busy', { topic: TOPIC, to: 'somewhere' }).expect(400);
    await put('busy', { topic: 'absent', to: 'latest' }).expect(404);
    await put('busy', { topic: TOPIC, partition: 9, to: '1' }).expect(404);
  });

  test('a Kafka client may commit -1 or -2, after which the group has no position', async () => {
    await put('anew', { topic: TOPIC, to: 'latest' }).expect(200);
    const kafka = await RawKafka.connect(gateway.kafkaPort);
    const offsets = [-1, -2, -1, -2];
    const partitions = offsets.map((committedOffset, partition) => ({
      partition,
      committedOffset,
      committedMetadata: '',
    }));
    const commit = { groupId: 'anew', generationId: -1, memberId: '', topics: [{ name: TOPIC, partitions }] };
    expect((await kafka.ask(offsetCommit, commit)).topics[0].partitions).toMatchObject(
      offsets.map(() => ({ errorCode: 0 })),
    );
    const { topics } = await kafka.ask(
      offsetFetch,
      { groupId: 'anew', topics: [{ name: TOPIC, partitions: [0, 1] }] },
      7,
    );
    kafka.close();
    expect(topics[0].partitions).toMatchObject([{ committedOffset: -1 }, { committedOffset: -2 }]);
    expect((await stateOf('anew')).partitions).toMatchObject(offsets.map(() => ({ committedOffset: null })));
    const consumer = consume('anew');
    await untilTrue('all records to be read again', async () => consumer.seen.length === appended);
    await consumer.stop();
  });

  test('the lag is a metric', async () => {
    const metrics = async (): Promise<string> => (await request(gateway.server).get('/metrics')).text;
    await untilTrue('the lag of the group', async () =>
      (await metrics()).includes(`tideline_consumergroup_lag{group="billing",topic="${TOPIC}",partition="0"`),
    );
  });
});
