import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { asNodeId } from '#kernel';
import { nodeFileSystem, openDataDirectory } from '#storage';
import { SERVERS } from '../../apps/cli/src/cluster-launcher.js';
import { freeBasePort } from '../support/free-ports.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { TestProcess } from '../support/test-process.js';

const cleanups: (() => Promise<void> | void)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
});

/** Starts a standalone node that is expected to refuse; resolves with its exit code and its output. */
const refusedStart = async (args: readonly string[]): Promise<{ code: number | null; output: string }> => {
  const node = new TestProcess([process.execPath, join(SERVERS, 'apps', 'standalone', 'src', 'main.js'), ...args]);
  cleanups.push(async () => void (await node.stop('SIGKILL')));
  return { code: await node.ended, output: node.output };
};

const tempDirectory = (): string => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-refusal-'));
  cleanups.push(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
};

/** All tests share this node, which must survive whatever they send to it. */
let running: RealCluster;
beforeAll(async () => {
  running = await startRealCluster({ killable: 'all', nodes: 1 });
});
afterAll(() => running.stop());

describe('a node refuses to start and says what to do', () => {
  test('with an unknown option, suggesting the closest one', async () => {
    const { code, output } = await refusedStart(['--bse-port', '7400']);
    expect(code).toBe(2);
    expect(output).toContain('bse-port');
    expect(output).toContain('base-port');
  });

  test('with an invalid value, listing the allowed ones', async () => {
    const { code, output } = await refusedStart(['--base-port', 'abc', '--durability', 'maybe']);
    expect(code).toBe(2);
    expect(output).toMatch(/base-port.*abc/);
    expect(output).toMatch(/durability.*maybe/);
    expect(output).toMatch(/sync.*os/);
  });

  test('on a public address without TLS, unless --insecure is given, which warns', async () => {
    const node = ['--bind', '0.0.0.0', '--data-dir', join(running.directory, 'node-1')];
    const open = await refusedStart(node);
    expect(open.code).toBe(2);
    expect(open.output).toMatch(/add --tls-cert FILE --tls-key FILE, --tls-elsewhere .* or --insecure/);
    // The option is accepted, and the start fails only because the directory is in use.
    const insecure = await refusedStart([...node, '--insecure']);
    expect(insecure.output).toContain('whoever reaches 0.0.0.0 may read, change and delete everything');
  });

  test('on a data directory another node uses', async () => {
    const { code, output } = await refusedStart([
      '--data-dir',
      join(running.directory, 'node-1'),
      '--base-port',
      String(await freeBasePort(1)),
    ]);
    expect(code).toBe(1);
    expect(output).toMatch(/data directory/i);
    expect(output).toContain(join(running.directory, 'node-1'));
    expect((await fetch(`http://${running.launcher.gateways[0].httpAddress}/readyz`)).status).toBe(200);
  });

  test('on a data directory of another cluster than the one it is to join', async () => {
    const directory = tempDirectory();
    const data = openDataDirectory({ fs: nodeFileSystem, directory });
    const nodeId = asNodeId(1);
    data.enter({
      nodeId,
      clusterId: 'another',
      firstVoters: [nodeId],
      founders: new Map([[data.directoryId, nodeId]]),
    });
    data.close();
    const { code, output } = await refusedStart([
      '--data-dir',
      directory,
      '--join',
      `127.0.0.1:${running.launcher.gateways[0].basePort + 10}`,
      '--base-port',
      String(await freeBasePort(1)),
    ]);
    expect(code).toBe(1);
    expect(output).toContain('join that one with another, empty --data-dir');
  });

  test('on a port that is in use, naming the port', async () => {
    const basePort = await freeBasePort(1);
    const squatter = createServer();
    await new Promise<void>((resolve) => squatter.listen(basePort, '127.0.0.1', resolve));
    cleanups.push(() => new Promise<void>((resolve) => squatter.close(() => resolve())));
    const { code, output } = await refusedStart(['--data-dir', tempDirectory(), '--base-port', String(basePort)]);
    expect(code).toBe(1);
    expect(output).toContain(String(basePort));
  });
});

describe('garbage on a TCP port', () => {
  const garbage: Record<string, Buffer> = {
    'random bytes': Buffer.from(Array.from({ length: 4096 }, (_, i) => (i * 7919) & 0xff)),
    'a huge length': Buffer.from('ffffffffffffffffffffffffffffffff', 'hex'),
    'an HTTP request': Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
    'a truncated frame': Buffer.from([40, 0, 0, 0, 1]),
    'a huge length in the JSON protocol': Buffer.from('99999999999#{}'),
  };

  test('closes at most that connection, and the node keeps serving', async () => {
    const [gateway] = running.launcher.gateways;
    const ports = [0, 1, 2, 10, 11, 20].map((offset) => gateway.basePort + offset);
    for (const port of ports) {
      for (const bytes of Object.values(garbage)) {
        await new Promise<void>((resolve) => {
          const socket = connect(port, '127.0.0.1', () => socket.end(bytes));
          socket.on('data', () => undefined);
          socket.once('error', () => resolve());
          socket.once('close', () => resolve());
          socket.setTimeout(10_000, () => socket.destroy());
        });
      }
    }
    expect((await fetch(`http://${gateway.httpAddress}/readyz`)).status).toBe(200);
    const url = `http://${gateway.httpAddress}/v1/views/default/entries/after-garbage`;
    expect((await fetch(url, { method: 'PUT', body: 'fine' })).status).toBeLessThan(300);
    expect(await (await fetch(url)).text()).toBe('fine');
    expect(gateway.running).toBe(true);
  });
});
