import { setTimeout as pause } from 'node:timers/promises';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import { TidelineClient, json } from '#client';
import { isTidelineError } from '#kernel';
import { RespClient } from '../../support/resp-client.js';
import { eventually } from '../life/agreement.js';
import type { Application } from '../life/application.js';
import type { LifeNode } from '../life/nodes.js';
import { watchedViews, type Visit } from './visit.js';

const STAY_MS = 300;
const RECORD_MS_MAX = 60_000;
const IGNORED = { error: (): void => undefined };

const withClient = async (node: LifeNode, use: (client: TidelineClient) => Promise<unknown>): Promise<void> => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  await use(client).finally(() => client.close());
};

/** Resolves with the status of the answer. */
const rest = async (node: LifeNode, method: string, path: string): Promise<number> => {
  const answer = await fetch(`http://${node.httpAddress}/v1/${path}`, { method, headers: { connection: 'close' } });
  await answer.arrayBuffer();
  return answer.status;
};

/** Repeats a deletion until the thing is gone, since a group or topic that a stall has left behind would look like a leak. */
const remove = async (node: LifeNode, path: string): Promise<void> => {
  const [finding] = await eventually(async () => {
    const status = await rest(node, 'DELETE', path);
    return status < 300 || status === 404 ? [] : [`DELETE ${path} answers ${status}`];
  });
  if (finding !== undefined) throw new Error(finding);
};

/** Joins a new group, handles a record, leaves, and deletes the group. */
const consumeOnce = async (app: Application, node: LifeNode, client: TidelineClient, topic: string): Promise<void> => {
  const group = app.newKey('group');
  const leaving = new AbortController();
  const signal = AbortSignal.any([leaving.signal, AbortSignal.timeout(RECORD_MS_MAX)]);
  try {
    await client.consume(topic, { group, from: 'earliest', signal }, () => leaving.abort());
    if (!leaving.signal.aborted) throw new Error(`a new group gets no record of ${topic}`);
    await rest(node, 'GET', `groups/${group}`);
  } finally {
    await remove(node, `groups/${group}`);
  }
};

/** Writes with a new idempotent producer of Kafka, and reads that with a new group. */
const useKafka = async (app: Application, node: LifeNode, topic: string): Promise<void> => {
  const kafka = new Kafka({ clientId: app.newKey('client'), brokers: [node.kafkaAddress], logLevel: logLevel.NOTHING });
  const groupId = app.newKey('group');
  const createPartitioner = Partitioners.DefaultPartitioner;
  const producer = kafka.producer({ idempotent: true, allowAutoTopicCreation: false, createPartitioner });
  const consumer = kafka.consumer({ groupId, allowAutoTopicCreation: false, maxWaitTimeInMs: 500 });
  try {
    await producer.connect();
    await producer.send({ topic, messages: [{ key: 'kafka', value: '{}' }] });
    await consumer.subscribe({ topic, fromBeginning: true });
    let hasRecord = false;
    await consumer.run({ eachMessage: async () => void (hasRecord = true) });
    const [finding] = await eventually(() => (hasRecord ? [] : [`a Kafka group gets no record of ${topic}`]));
    if (finding !== undefined) throw new Error(finding);
  } finally {
    await Promise.all([producer.disconnect(), consumer.disconnect()]);
    await remove(node, `groups/${groupId}`);
  }
};

/**
 * A log remembers each of its producers for an hour, which no option shortens. So new producers write only to topics that are deleted.
 * The topic still has a watch and a tail when it goes.
 */
const passingTopic = (app: Application, node: LifeNode): Promise<void> =>
  withClient(node, async (client) => {
    const topic = app.newKey('topic');
    try {
      await client.createTopic(topic, { partitions: 2, view: { defaultTtlMs: 60_000 } });
      client.watch(topic).subscribe(IGNORED);
      client.tail(topic).subscribe(IGNORED);
      await app.client.set(topic, 'lasting client', json({}));
      await client.set(topic, 'passing client', json({}));
      await client.transaction((tx) => ['a', 'b', 'c'].forEach((key) => tx.set(topic, key, json({}))));
      await client.view(topic).find({ where: { state: 'open' } });
      await Promise.all([consumeOnce(app, node, client, topic), useKafka(app, node, topic)]);
      await rest(node, 'POST', `views/${topic}/snapshots`);
      for (const each of app.nodes) await rest(each, 'GET', `views/${topic}/entries/a`);
    } finally {
      await remove(node, `topics/${topic}`);
    }
  });

/** The client closes while all of its streams are open. */
const passingClient = (app: Application, node: LifeNode): Promise<void> =>
  withClient(node, async (client) => {
    for (const view of watchedViews()) client.watch(view).subscribe(IGNORED);
    client.tail('payments').subscribe(IGNORED);
    client.live(() => client.view('board').find({ where: { state: app.newKey('state') } })).subscribe(IGNORED);
    client.fetch('quiet', { from: 1, maxWaitMs: 60_000 }).catch(IGNORED.error);
    await client.get(app.newKey('unknown'), 'key').catch((error: unknown) => {
      if (!isTidelineError(error, 'unknown-view') && !isTidelineError(error, 'unknown-topic')) throw error;
    });
    await pause(STAY_MS);
  });

/** Uses a new key as a queue, with a script and a consumer that waits. */
const passingQueue = async (app: Application, node: LifeNode): Promise<void> => {
  const key = app.newKey('queue');
  const [taker, giver] = await Promise.all(
    [node, node].map(({ redisAddress }) => RespClient.connect(redisAddress.port)),
  );
  try {
    const replies = await Promise.all([
      taker.ask(['BLPOP', key, '30']),
      giver.ask(['EVAL', "return redis.call('RPUSH', KEYS[1], 'job')", '1', key]),
      giver.ask(['SET', `${key}-lock`, '1', 'PX', '1000']),
      giver.ask(['PUBLISH', key, 'done']),
    ]);
    const error = replies.find((reply) => reply instanceof Error);
    if (error !== undefined) throw error;
  } finally {
    taker.close();
    giver.close();
  }
};

/** Clients, groups, topics and keys that are used in the ordinary way, each under a new name. */
export const GUESTS: Readonly<Record<string, Visit>> = {
  'passing client': { everyTurns: 3, run: passingClient },
  'passing group': { everyTurns: 5, run: (app, node) => consumeOnce(app, node, app.client, 'payments') },
  'passing topic': { everyTurns: 5, run: passingTopic },
  'passing queue': { everyTurns: 3, run: passingQueue },
  'look at the console': {
    everyTurns: 10,
    run: (_, node) =>
      Promise.all(['cluster', 'topics', 'views', 'groups', 'history'].map((path) => rest(node, 'GET', path))),
  },
};
