import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import type { GroupList } from '#api';
import { ViewHost } from '#apps/materializer';
import { TidelineClient } from '#client';
import {
  BROKER_RESOURCE,
  describeConfigs,
  joinGroup,
  leaveGroup,
  offsetCommit,
  syncGroup,
  writeAssignment,
  writeSubscription,
} from '#kafka';
import { systemClock, systemScheduler } from '#kernel';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { startTestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';
import { startTestGateway } from '../support/test-gateway.js';
import { groupCallsAt } from './group-node.js';

const TOPIC = 'payments';
const RESET = { topic: TOPIC, to: 'latest' };

const newFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-groups-'));
  cleanups.push(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
};

/** Starts a node, which looks for idle groups at once, and returns the ways to use a group on it. */
const startOn = async (folder: string, options: Record<string, string> = {}) => {
  const node = await startTestNode({ topics: [TOPIC], options: { 'data-dir': folder, ...options } });
  const kafka = await connectToCoordinator(node.kafkaPort);
  const rest = groupCallsAt(node.url);
  let isStopped = false;
  const stop = async (): Promise<void> => {
    if (isStopped) return;
    isStopped = true;
    kafka.close();
    await node.stop();
  };
  cleanups.push(stop);
  const [{ firstOffset }] = await node.client.append(TOPIC, { key: 'ann', value: '1' });
  const offset = firstOffset + 1;
  const commit = (groupId: string, member = { generationId: -1, memberId: '' }) => {
    const topics = [{ name: TOPIC, partitions: [{ partition: 0, committedOffset: offset, committedMetadata: '' }] }];
    return untilTrue('a commit', async () => {
      const answer = await kafka.ask(offsetCommit, { groupId, ...member, topics });
      return answer.topics[0].partitions[0].errorCode === 0;
    });
  };
  const joinAndCommit = async (groupId: string): Promise<string> => {
    const protocols = [{ name: 'range', metadata: writeSubscription([TOPIC]) }];
    const asked = { groupId, protocolType: 'consumer', protocols, sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 1000 };
    const { memberId } = await kafka.ask(joinGroup, { ...asked, memberId: '' });
    const { generationId } = await kafka.ask(joinGroup, { ...asked, memberId });
    const assignments = [{ memberId, assignment: writeAssignment([{ topic: TOPIC, partitions: [0] }]) }];
    await kafka.ask(syncGroup, { groupId, generationId, memberId, assignments });
    await commit(groupId, { generationId, memberId });
    return memberId;
  };
  const names = async (): Promise<string[]> =>
    ((await (await rest.call('GET', '/v1/groups')).json()) as GroupList).groups.map(({ group }) => group);
  return {
    node,
    rest,
    offset,
    stop,
    names,
    commit,
    joinAndCommit,
    untilGone: (...groups: string[]) =>
      untilTrue(`the end of ${groups.join()}`, async () => !(await names()).some((name) => groups.includes(name))),
    consumeByKafka: async (groupId: string): Promise<void> => {
      await kafka.ask(leaveGroup, { groupId, memberId: await joinAndCommit(groupId) }, 2);
    },
    consume: async (group: string): Promise<void> => {
      const done = new AbortController();
      await node.client.consume(TOPIC, { group, signal: done.signal }, () => done.abort());
    },
    sendInTransaction: async (group: string): Promise<TransactionRequests> => {
      const producer = await TransactionRequests.init(kafka, group, { transactionTimeoutMs: 900_000 });
      expect([await producer.addGroup(group), await producer.sendOffset(group, TOPIC, offset)]).toEqual([0, 0]);
      return producer;
    },
    retentionMinutes: async (): Promise<string | null> => {
      const configurationKeys = ['offsets.retention.minutes'];
      const resources = [{ resourceType: BROKER_RESOURCE, resourceName: '1', configurationKeys }];
      return (await kafka.ask(describeConfigs, { resources })).results[0].configs[0].value;
    },
  };
};

test("after eight days, only those empty groups are gone that nothing but Kafka's clients have used", async () => {
  const folder = newFolder();
  // This node must delete no group, since two of them are idle for eight days before their transactions begin.
  const first = await startOn(folder, { 'kafka-offsets-retention': '0' });
  await first.consume('own');
  await first.consume('own, then kafka');
  await first.rest.call('PUT', '/v1/groups/reset/offsets', RESET);
  for (const group of ['kafka', 'own, then kafka', 'reset', 'kafka, then own', 'kafka, then transaction'])
    await first.consumeByKafka(group);
  for (const group of ['kafka without members', 'kafka, committed lately', 'kafka, in a transaction'])
    await first.commit(group);
  await first.joinAndCommit('kafka with a member');
  await (await first.sendInTransaction('kafka transaction')).end('commit');
  await first.node.client.append(TOPIC, { key: 'bob', value: '2' });
  await first.consume('kafka, then own');
  for (const group of ['transaction', 'kafka, then transaction']) {
    const consumed = { group, topic: TOPIC, partition: 0, offset: first.offset };
    const commands = [{ topic: 'default', key: group, value: 1 }];
    expect((await first.rest.call('POST', '/v1/transactions', { commands, consumed })).status).toBe(200);
  }
  await first.node.advance('8d');
  await (await first.sendInTransaction('kafka, committed lately')).end('commit');
  await first.sendInTransaction('kafka, in a transaction');
  await first.stop();

  const second = await startOn(folder);
  expect(await second.retentionMinutes()).toBe('10080');
  await second.untilGone('kafka', 'kafka without members', 'kafka transaction');
  const kept = await second.names();
  expect(kept).toEqual([
    'kafka with a member',
    'kafka, committed lately',
    'kafka, in a transaction',
    'kafka, then own',
    'kafka, then transaction',
    'own',
    'own, then kafka',
    'reset',
    'transaction',
  ]);
  for (const group of kept)
    expect((await second.rest.describe(group)).partitions[0].committedOffset).toBeGreaterThanOrEqual(first.offset);
});

test('--kafka-offsets-retention holds for the groups that exist already, and clients can read it', async () => {
  const folder = newFolder();
  const first = await startOn(folder, { 'kafka-offsets-retention': '0' });
  expect(await first.retentionMinutes()).toBe('2147483647');
  await first.commit('older');
  await first.node.advance('20d');
  await first.commit('newer');
  await first.node.advance('20d');
  await first.stop();

  const second = await startOn(folder, { 'kafka-offsets-retention': '30d' });
  expect(await second.retentionMinutes()).toBe('43200');
  await second.untilGone('older');
  expect(await second.names()).toEqual(['newer']);
});

test('at the limit a new group is refused with the way to delete one, and the others go on', async () => {
  const gateway = await startTestGateway({
    topics: [{ name: 'default' }, { name: TOPIC }],
    limits: { keptGroupsMax: 2, kafkaOffsetsRetentionMs: 500 },
    viewQuery: (log) => {
      const host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler });
      cleanups.push(() => host.close());
      return host.reader;
    },
  });
  cleanups.push(() => gateway.stop());
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${gateway.nativePort}`] });
  cleanups.push(() => client.close());
  const { call } = groupCallsAt(gateway.url);
  const reset = async (group: string): Promise<number> =>
    (await call('PUT', `/v1/groups/${group}/offsets`, RESET)).status;
  expect([await reset('a'), await reset('b')]).toEqual([200, 200]);

  await expect(client.consume(TOPIC, { group: 'c' }, () => undefined)).rejects.toMatchObject({
    code: 'no-room',
    message: expect.stringMatching(/at most 2 consumer groups.*tideline group delete/),
  });
  const status = async (): Promise<string> => (await fetch(`${gateway.url}/v1/cluster`)).text();
  await untilTrue('the warning', async () => /groups-many.*there are 2 consumer groups/s.test(await status()));
  expect([await reset('c'), await reset('a')]).toEqual([409, 200]);
  await call('DELETE', '/v1/groups/b');
  expect(await reset('c')).toBe(200);
});
