import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Injectable } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { OnRecord, TidelineModule } from '#client/nest';
import { joinGroup, offsetCommit, syncGroup, writeAssignment, writeSubscription } from '#kafka';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { SILENT, groupCallsAt, refuse, startConsumer } from './group-node.js';

const VALUE = '{"id":12345678901234567890}';

let node: TestNode;
let rest: ReturnType<typeof groupCallsAt>;
let offset: number;
beforeAll(async () => {
  node = await startTestNode({ topics: ['mails', 'gone', 'dead'], options: { 'group-stuck-after': '400ms' } });
  rest = groupCallsAt(node.url);
  const headers = { 'content-type': 'application/json' };
  [{ firstOffset: offset }] = await node.client.append('mails', { key: 'ann', value: VALUE, headers });
});
afterAll(() => node.stop());

const fail = (group: string): Promise<void> =>
  expect(node.client.consume('mails', { group, logger: SILENT }, refuse)).rejects.toThrow('no address');
const problemsOf = async (group: string): Promise<string[]> =>
  (await rest.problems()).filter((detail) => detail.includes(group));

test('a consumer that a record has stopped is a problem until its group moves, and the attempts of its runs add up', async () => {
  const group = "it's mine";
  await fail(group);
  await fail(group);
  expect(await rest.describe(group)).toMatchObject({
    state: 'empty',
    partitions: [
      {
        stuckSince: expect.any(String),
        failure: {
          offset,
          attempts: 2,
          stopped: true,
          error: 'no address for ann',
          stack: expect.stringContaining('group-node'),
          record: { key: 'ann', offset },
        },
      },
    ],
  });
  expect(await (await rest.call('GET', `/v1/groups/${group}`)).text()).toContain(`"value":${VALUE}`);
  expect(await problemsOf('mine')).toEqual([
    expect.stringMatching(/stuck in mails\/0 .* failed 2 times .*"no address for ann".*describe 'it'\\''s mine'$/),
  ]);
  const stuck = /^tideline_consumergroup_stuck_partitions\{group="it's mine",topic="mails".*\} 1$/m;
  await untilTrue('the metric', async () => stuck.test(await (await rest.call('GET', '/metrics')).text()));

  startConsumer(node.client, 'mails', { group }, () => undefined);
  await rest.until('the group to move', group, ({ partitions }) => partitions[0].lag === 0);
  expect(await problemsOf('mine')).toEqual([]);
  expect((await rest.describe(group)).partitions[0]).not.toHaveProperty('failure');
});

test('an @OnRecord method that is tried without end shows its error and its attempts', async () => {
  @Injectable()
  class Mailer {
    @OnRecord('mails', { group: 'nest', retries: Infinity, backoffMs: 1 })
    send(): void {
      refuse();
    }
  }
  const imports = [TidelineModule.forRoot({ addresses: [node.address] })];
  const app = await Test.createTestingModule({ imports, providers: [Mailer] }).compile();
  app.useLogger(false);
  await app.init();
  cleanups.push(() => app.close());
  await rest.until('a second attempt', 'nest', ({ partitions }) => (partitions[0]?.failure?.attempts ?? 0) > 1);
  expect((await rest.describe('nest')).partitions[0].failure).toMatchObject({
    stopped: false,
    error: 'no address for ann',
  });
  expect(await problemsOf('nest')).toHaveLength(1);
});

test('a dead letter that its topic does not take is a failure with both errors', async () => {
  const consumed = node.client.consume(
    'mails',
    { group: 'lost', deadLetterTopic: 'gone', logger: SILENT },
    async () => {
      await node.client.deleteTopic('gone');
      refuse();
    },
  );
  await expect(consumed).rejects.toMatchObject({ code: 'unknown-topic' });
  expect((await rest.describe('lost')).partitions[0].failure?.error).toMatch(
    /^topic gone has not taken .*: no address/,
  );
});

test("Kafka's consumer that commits the same offset again, and a handler that hangs, are stuck without an error", async () => {
  startConsumer(
    node.client,
    'mails',
    { group: 'hung' },
    (_record, { signal }) => new Promise((end) => signal.addEventListener('abort', end)),
  );
  const kafka = await RawKafka.connect(node.kafkaPort);
  cleanups.push(() => void kafka.close());
  const protocols = [{ name: 'range', metadata: writeSubscription(['mails']) }];
  const asked = {
    groupId: 'stock',
    protocolType: 'consumer',
    protocols,
    sessionTimeoutMs: 60_000,
    rebalanceTimeoutMs: 60_000,
  };
  const { memberId } = await kafka.ask(joinGroup, { ...asked, memberId: '' });
  const { generationId } = await kafka.ask(joinGroup, { ...asked, memberId });
  const member = { groupId: 'stock', generationId, memberId };
  const assignment = writeAssignment([{ topic: 'mails', partitions: [0] }]);
  await kafka.ask(syncGroup, { ...member, assignments: [{ memberId, assignment }] });
  const commit = (committedOffset: number): Promise<unknown> =>
    kafka.ask(offsetCommit, {
      ...member,
      topics: [{ name: 'mails', partitions: [{ partition: 0, committedOffset, committedMetadata: '' }] }],
    });
  await untilTrue('the problem', async () => {
    await commit(offset);
    return (await problemsOf('stock')).length > 0;
  });
  expect(await problemsOf('stock')).toEqual([expect.stringContaining('commits nothing')]);
  expect((await rest.describe('stock')).partitions[0]).not.toHaveProperty('failure');
  expect(await rest.replay('stock')).toMatchObject({
    code: 'bad-request',
    detail: expect.stringContaining('Kafka client'),
  });
  await commit(offset + 1);
  expect(await problemsOf('stock')).toEqual([]);
  await rest.until('the hung handler to show', 'hung', ({ partitions }) => partitions[0]?.stuckSince);
});

test('a reset or a deletion of the group ends its problem', async () => {
  await Promise.all([fail('rewound'), fail('deleted')]);
  await rest.call('PUT', '/v1/groups/rewound/offsets', { topic: 'mails', to: 'earliest' });
  await rest.call('DELETE', '/v1/groups/deleted');
  expect([...(await problemsOf('rewound')), ...(await problemsOf('deleted'))]).toEqual([]);
});

// This test runs last, since the node then asks for credentials.
test('the error and the record are only for readers of the topic, and a replay is not for one who only reads', async () => {
  await fail('secret');
  const stop = startConsumer(node.client, 'mails', { group: 'letters', deadLetterTopic: 'dead' }, refuse);
  await rest.until(
    'the dead letter',
    'letters',
    ({ deadLetters, partitions }) => deadLetters && partitions[0]?.lag === 0,
  );
  await stop();
  const as = (name: string) => groupCallsAt(node.url, { authorization: `Basic ${btoa(`${name}:${name}'s secret`)}` });
  const add = (by: typeof rest, name: string, allow: string[]) =>
    by.call('POST', '/v1/users', { name, password: `${name}'s secret`, allow });
  await add(rest, 'root', ['admin']);
  await add(as('root'), 'ops', ['monitor', 'read secret', 'read letters', 'read dead', 'write dead']);
  await add(as('root'), 'dev', ['monitor', 'read *']);
  expect(Object.keys((await as('ops').describe('secret')).partitions[0].failure!)).toEqual([
    'offset',
    'attempts',
    'stopped',
    'lastAttemptAt',
  ]);
  const seenByOps = [
    (await as('ops').problems()).join(),
    await (await as('ops').call('GET', '/v1/groups?partitions=true')).text(),
  ];
  expect(seenByOps[0]).toContain('[only for readers of mails]');
  expect(seenByOps.join()).not.toContain('no address');
  expect((await as('dev').problems()).join()).toContain('no address for ann');
  expect(await as('ops').replay('letters')).toMatchObject({
    code: 'forbidden',
    detail: expect.stringContaining('read mails'),
  });
  expect(await as('dev').replay('letters')).toMatchObject({
    code: 'forbidden',
    detail: expect.stringContaining('write dead'),
  });
  expect(await as('root').replay('letters')).toEqual({ replayed: 1, cursor: null });
});
