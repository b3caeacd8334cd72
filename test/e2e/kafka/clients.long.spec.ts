import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from '@jest/globals';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { hasJava, javaArguments } from './java.js';
import { buildGo, clientFile, outputOf, python, run, succeeds, testIf } from './programs.js';

/** What the same small program prints with every library: it sends three records, and reads them as a member of a group. */
const PRINTED = ['key one', 'key two', 'key three'];
const KAFKA_PORT_OFFSET = 5;

const folder = mkdtempSync(join(tmpdir(), 'tideline-kafka-'));

let cluster: RealCluster;
let address: string;

beforeAll(async () => {
  cluster = await startRealCluster({ nodes: 1 });
  address = `127.0.0.1:${cluster.launcher.gateways[0].basePort + KAFKA_PORT_OFFSET}`;
});
afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

testIf(succeeds('kcat', '-V'))('kcat produces, and consumes in a group', async () => {
  const produce = run('kcat', ['-b', address, '-P', '-t', 'kcat', '-K', ' ']);
  produce.child.stdin!.end(PRINTED.join('\n'));
  await produce;
  const group = ['-G', 'kcat', '-X', 'auto.offset.reset=earliest', '-c', '3', '-f', '%k %s\\n', 'kcat'];
  expect(await outputOf('kcat', ['-b', address, ...group])).toEqual(PRINTED);
});

testIf(hasJava)('Kafka’s Java client produces, and consumes in a group', async () => {
  expect(await outputOf('java', javaArguments('Example.java', address, 'java', 'java'))).toEqual(PRINTED);
});

testIf(succeeds(python, '-c', 'import confluent_kafka'))(
  'confluent-kafka for Python produces, and consumes in a group',
  async () => {
    const file = clientFile('example.py');
    expect(await outputOf(python, [file, address, 'python', 'python'])).toEqual(PRINTED);
  },
);

testIf(succeeds('go', 'version'))('franz-go produces, and consumes in a group', async () => {
  expect(await outputOf(await buildGo('example.go', folder), [address, 'go', 'go'])).toEqual(PRINTED);
});
