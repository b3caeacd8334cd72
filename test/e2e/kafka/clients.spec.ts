import { execFile, spawnSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { hasJava, javaArguments } from './java.js';

/** What the same small program prints with every library: it sends three records, and reads them as a member of a group. */
const PRINTED = ['key one', 'key two', 'key three'];
const KAFKA_PORT_OFFSET = 5;
const TIMEOUT_MS = 120_000;
/** The first build compiles the library. */
const BUILD_TIMEOUT_MS = 300_000;

const run = promisify(execFile);
const succeeds = (program: string, ...args: readonly string[]): boolean => spawnSync(program, args).status === 0;
const testIf = (isInstalled: boolean): typeof test => (isInstalled ? test : (test.skip as typeof test));
const python = process.env['TIDELINE_TEST_PYTHON'] ?? 'python3';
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

const outputOf = async (program: string, args: readonly string[]): Promise<string[]> => {
  const { stdout } = await run(program, [...args], { timeout: TIMEOUT_MS });
  return stdout.trim().split('\n');
};

testIf(succeeds('kcat', '-V'))(
  'kcat produces, and consumes in a group',
  async () => {
    const produce = run('kcat', ['-b', address, '-P', '-t', 'kcat', '-K', ' ']);
    produce.child.stdin!.end(PRINTED.join('\n'));
    await produce;
    const group = ['-G', 'kcat', '-X', 'auto.offset.reset=earliest', '-c', '3', '-f', '%k %s\\n', 'kcat'];
    expect(await outputOf('kcat', ['-b', address, ...group])).toEqual(PRINTED);
  },
  TIMEOUT_MS,
);

testIf(hasJava)(
  'Kafka’s Java client produces, and consumes in a group',
  async () => {
    expect(await outputOf('java', javaArguments('Example.java', address, 'java', 'java'))).toEqual(PRINTED);
  },
  TIMEOUT_MS,
);

testIf(succeeds(python, '-c', 'import confluent_kafka'))(
  'confluent-kafka for Python produces, and consumes in a group',
  async () => {
    const file = resolve('test/e2e/kafka/clients/example.py');
    expect(await outputOf(python, [file, address, 'python', 'python'])).toEqual(PRINTED);
  },
  TIMEOUT_MS,
);

testIf(succeeds('go', 'version'))(
  'franz-go produces, and consumes in a group',
  async () => {
    copyFileSync('test/e2e/kafka/clients/example.go', join(folder, 'main.go'));
    await run('go', ['mod', 'init', 'example'], { cwd: folder });
    await run('go', ['mod', 'tidy'], { cwd: folder });
    await run('go', ['build', '-o', 'example', '.'], { cwd: folder, timeout: BUILD_TIMEOUT_MS });
    expect(await outputOf(join(folder, 'example'), [address, 'go', 'go'])).toEqual(PRINTED);
  },
  TIMEOUT_MS + BUILD_TIMEOUT_MS,
);
