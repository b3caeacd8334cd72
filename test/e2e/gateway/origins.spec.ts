import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { map, type Observable } from 'rxjs';
import { GatewayServices } from '#apps/gateway';
import type { LogTopic } from '#command-log';
import { systemClock, systemScheduler } from '#kernel';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { TransactionalIds } from '../../../apps/gateway/src/kafka/transactional-ids.js';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { PlainLog } from '../../../libs/command-log/src/testing/index.js';
import { call } from '../../sim/nodes/rest-calls.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

/** Each topic is named after its origin. The last two are followed. */
const ORIGINS = ['own', 'external', 'kafka', 'postgres'];

const asExternal = (topic: LogTopic): LogTopic => ({
  ...topic,
  external: { snapshotAgeMsMax: null, hasKeysInAnyPartition: false, findings: [] },
});

class ExternalLog extends PlainLog {
  override get topics(): readonly LogTopic[] {
    return super.topics.map(asExternal);
  }

  override get topicChanges(): Observable<readonly LogTopic[]> {
    return super.topicChanges.pipe(map((all) => all.map(asExternal)));
  }

  override topic(name: string): Promise<LogTopic> {
    return super.topic(name).then(asExternal);
  }
}

let gateway: TestGateway;
let services: GatewayServices;
let host: ViewHost;
const topics = ['default', 'own', 'kafka', 'postgres'].map((name) => ({ name }));
// A memory log numbers its topics. The cluster's topics hide the first four, and so no id occurs twice.
const externalLog = new ExternalLog({ topics: [...topics, { name: 'external' }] });
const drainIntake = jest.fn(async () => ({ before: 0 }));

beforeAll(async () => {
  await externalLog.topic('external');
  gateway = await startTestGateway({
    topics,
    externalLog,
    viewQuery: (_own, { log }) => {
      host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler });
      return Object.assign(host.reader, { drainIntake });
    },
  });
  services = gateway.app.get(GatewayServices, { strict: false });
  const cluster = gateway.log.ports.cluster!;
  for (const { name, partitions } of cluster.describe().topics)
    if (name === 'kafka' || name === 'postgres')
      await cluster.controller.bindTopic({ group: partitions[0].group, intake: name });
  await cluster.alterTopic('own', { retention: { ms: 3_600_000, bytes: null } });
  await cluster.refresh();
});
afterAll(async () => {
  await gateway.stop();
  host.close();
  await externalLog.close();
});

const rest = (path: string, body?: object): Promise<object> =>
  call({ httpAddress: new URL(gateway.url).host }, `/v1${path}`, { body });
const append = (topic: string, record: object): Promise<object> =>
  rest(`/topics/${topic}/records`, { records: [{ key: 'k', ...record }] });
const put = (topic: string): object => ({ topic, key: 'k', value: 1 });

const WORKS = /^works$/;
const DRAINS = /^works after a drain$/;
const NO_TRANSACTION = /topic external is of another Kafka, and a transaction across partitions has only topics of/;
const WRITE_THERE = [
  /topic kafka follows Kafka and is written there\. With --kafka-write, nodes pass on plain puts/,
  /topic postgres follows PostgreSQL and takes no writes: write there/,
];

/** The outcomes of each operation are in the order of ORIGINS. */
const OPERATIONS: [name: string, operate: (topic: string) => Promise<unknown>, outcomes: RegExp[]][] = [
  ['a plain write', (topic) => append(topic, { value: 1 }), [WORKS, WORKS, ...WRITE_THERE]],
  [
    'a command',
    (topic) => append(topic, { op: { name: 'incrby', args: ['1'] } }),
    [WORKS, /conditions and commands have no effect/, ...WRITE_THERE],
  ],
  [
    'a write with a TTL',
    (topic) => append(topic, { value: 1, ttlMs: 3_600_000 }),
    [WORKS, /a time to live has no effect/, ...WRITE_THERE],
  ],
  ['a default read', (topic) => rest(`/views/${topic}/entries`), [WORKS, WORKS, DRAINS, DRAINS]],
  ['a stale read', (topic) => rest(`/views/${topic}/entries?consistency=stale`), [WORKS, WORKS, WORKS, WORKS]],
  ['a read of records', (topic) => rest(`/topics/${topic}/records`), [WORKS, WORKS, WORKS, WORKS]],
  [
    'a write in a transaction',
    (topic) => rest('/transactions', { commands: [put('default'), put(topic)] }),
    [WORKS, NO_TRANSACTION, ...WRITE_THERE],
  ],
  [
    'a condition of a transaction',
    (topic) =>
      rest('/transactions', { conditions: [{ topic, key: 'absent', ifNoneMatch: '*' }], commands: [put('default')] }),
    [WORKS, NO_TRANSACTION, DRAINS, DRAINS],
  ],
  [
    "a Kafka producer's transaction",
    (topic) => new TransactionalIds(services).placeOf(SYSTEM_USER, { topic, partition: 0 }),
    [WORKS, /its transactions are made there/, ...WRITE_THERE],
  ],
  [
    'a deletion of records',
    (topic) => services.deletion.deleteWithEntries(SYSTEM_USER, { topic, partition: 0 }, null),
    [WORKS, /it is created and changed there/, ...WRITE_THERE],
  ],
];

describe.each(OPERATIONS)('%s', (_name, operate, outcomes) => {
  test.each(ORIGINS)('has the outcome that the origin %s allows', async (topic) => {
    drainIntake.mockClear();
    const outcome = await operate(topic).then(
      () => (drainIntake.mock.calls.length > 0 ? 'works after a drain' : 'works'),
      String,
    );
    expect(outcome).toMatch(outcomes[ORIGINS.indexOf(topic)]);
  });
});
