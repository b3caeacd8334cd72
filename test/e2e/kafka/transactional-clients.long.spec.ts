/**
 * The same program in each library. A producer commits one transaction and aborts another, each with a record and a group's offset. A
 * successor fences its third one. A slow producer's transaction times out, and holds back the successor's record until then.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { KafkaError } from '#kafka';
import { hasKafkaBroker, kafkaClassPath, runKafkaTool } from '../../support/kafka-brokers.js';
import { SHORT_LIVED_JAVA } from '../../support/short-life-flags.js';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { hasJava, javaArguments } from './java.js';
import { buildGo, clientFile, outputOf, python, succeeds } from './programs.js';
import { TransactionRequests, connectToCoordinator } from './transaction-requests.js';

const PRINTED = [
  'the group goes on after the committed offset',
  'the first producer is fenced',
  'committed',
  'last',
  'the slow producer is too late',
];
const KAFKA_PORT_OFFSET = 5;
const folder = mkdtempSync(join(tmpdir(), 'tideline-kafka-'));

let cluster: RealCluster;
let port: number;
let address: string;

beforeAll(async () => {
  // A transaction of each program times out after two seconds, so the nodes must not wait for each other on one thread.
  cluster = await startRealCluster({ killable: 'all', topics: 'java1,java2,python,kafkajs,go,tool' });
  port = cluster.launcher.gateways[0].basePort + KAFKA_PORT_OFFSET;
  address = `127.0.0.1:${port}`;
});
afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

/** The programs mostly wait, so they run side by side. */
const testIf = (isInstalled: boolean) => (isInstalled ? test.concurrent : test.skip);

const java = (protocol: number): Promise<string[]> =>
  outputOf('java', javaArguments('Transactions.java', address, `java${protocol}`, protocol));

const LIBRARIES: readonly (readonly [string, boolean, () => Promise<string[]>])[] = [
  ['Java under the first protocol', hasJava, () => java(1)],
  ['Java under the second protocol', hasJava, () => java(2)],
  [
    'librdkafka',
    succeeds(python, '-c', 'import confluent_kafka'),
    () => outputOf(python, [clientFile('transactions.py'), address, 'python']),
  ],
  ['kafkajs', true, () => outputOf(process.execPath, [clientFile('transactions.mjs'), address, 'kafkajs'])],
  [
    'franz-go',
    succeeds('go', 'version'),
    async () => outputOf(await buildGo('transactions.go', folder), [address, 'go']),
  ],
];

for (const [library, isInstalled, runProgram] of LIBRARIES)
  testIf(isInstalled)(`${library} commits and aborts records with offsets, is fenced, and times out`, async () =>
    expect(await runProgram()).toEqual(PRINTED),
  );

testIf(hasKafkaBroker)('kafka-transactions.sh lists, describes and ends an open transaction', async () => {
  const classPath = kafkaClassPath(folder);
  const tool = (...args: readonly string[]): Promise<string> =>
    runKafkaTool(classPath, [
      ...SHORT_LIVED_JAVA,
      'org.apache.kafka.tools.TransactionsCommand',
      '--bootstrap-server',
      address,
      ...args,
    ]);
  const kafka = await connectToCoordinator(port);
  const producer = await TransactionRequests.init(kafka, 'shown');
  await producer.add('tool');
  const { baseOffset } = await producer.send('tool', 'open');
  const listed = await tool('list');
  expect(listed.match(/^shown\s.*/gm)).toEqual([expect.stringMatching(`${producer.producerId}\\s+Ongoing`)]);
  expect(await tool('describe', '--transactional-id', 'shown')).toMatch(/shown\s.*Ongoing\s+60000\s.*tool-0/);
  expect(await tool('describe-producers', '--topic', 'tool', '--partition', '0')).toMatch(
    new RegExp(`^${producer.producerId}\\s.*\\s${baseOffset}\\s*$`, 'm'),
  );
  await tool('forceTerminateTransaction', '--transactionalId', 'shown');
  expect(await producer.end('commit')).toBe(KafkaError.producerFenced);
  kafka.close();
});
