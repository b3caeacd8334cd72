import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { startNodeProcess, type NodeProcess } from '../../support/test-process.js';
import { unpack } from '../release-node.js';
import { AFTER_THE_SNAPSHOT, ENTRIES, PASSWORD, USER } from './contents.js';

const STORED = 'test/releases/0.1.0/stored';

/** The folder was left by a node that was killed, and lies elsewhere than where it was written. */
describe('a data folder of release 0.1.0', () => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-0.1.0-'));
  let node: NodeProcess;
  const authorization = `Basic ${Buffer.from(`${USER}:${PASSWORD}`).toString('base64')}`;
  const ask = (path: string, body?: object): Promise<Response> =>
    fetch(`http://127.0.0.1:${node.basePort}${path}`, {
      method: body ? 'POST' : 'GET',
      headers: { authorization, ...(body && { 'content-type': 'application/json' }) },
      body: body && JSON.stringify(body),
    });
  const answer = async (path: string, body?: object): Promise<Record<string, never>> => {
    const response = await ask(path, body);
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
    return JSON.parse(text) as Record<string, never>;
  };

  beforeAll(async () => {
    unpack(STORED, directory);
    const options = ['--data-dir', join(directory, 'folder'), '--log-level', 'warn'];
    node = await startNodeProcess(['dist/test/releases/0.1.0/node.js', ...options]);
  });

  afterAll(async () => {
    await node?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  test.each(Object.entries(ENTRIES))('has the %s', async (key, { read }) => {
    for (const [[op, ...args], result] of read)
      expect(await answer(`/v1/views/default/entries/${key}/commands`, { op, args })).toMatchObject({ result });
  });

  test('has what was written after the snapshot, byte for byte, and what Redis clients wrote', async () => {
    const { key, value, contentType } = AFTER_THE_SNAPSHOT;
    const response = await ask(`/v1/views/default/entries/${encodeURIComponent(key)}`);
    expect([await response.text(), response.headers.get('content-type')]).toEqual([value, contentType]);
    expect(await (await ask('/v1/views/default/entries/from-redis')).text()).toBe('a value');
  });

  test('has what expired in the archive, and what lives longer in the view', async () => {
    const { entries } = await answer('/v1/views/sessions/archive');
    expect(entries).toMatchObject([{ key: 'expired', value: 'signed in', cause: 'expired' }]);
    expect((await ask('/v1/views/sessions/entries/expired')).status).toBe(404);
    const lasting = await ask('/v1/views/sessions/entries/lasting');
    expect(await lasting.text()).toBe('signed in');
    expect(new Date(lasting.headers.get('tideline-expires-at')!).getFullYear()).toBe(2036);
  });

  test('has the records of its log and the projection made of them', async () => {
    const { records } = await answer('/v1/topics/orders/search?key=o1');
    expect(records).toMatchObject(
      [250, 500].map((cents) => ({
        key: 'o1',
        type: 'item-added',
        value: { customer: 'ada', cents },
        headers: { trace: 'o1' },
      })),
    );
    const { entries } = await answer('/v1/views/order-totals/entries?index=customer&value=ada&values=true');
    expect(entries).toMatchObject([{ key: 'o1', value: { customer: 'ada', cents: 750 } }]);
  });

  test('knows its users', async () => {
    expect((await fetch(`http://127.0.0.1:${node.basePort}/v1/views/default/entries/text`)).status).toBe(401);
    expect(await answer('/v1/users')).toMatchObject({ users: [{ name: USER, allow: ['admin'] }] });
  });

  test('takes writes, and the export of that release', async () => {
    await answer('/v1/topics', { name: 'restored' });
    const address = ['--address', `127.0.0.1:${node.basePort + 1}`];
    const command = [...address, 'import', join(directory, 'default.view'), '--view', 'restored'];
    const env = { ...process.env, TIDELINE_USER: USER, TIDELINE_PASSWORD: PASSWORD };
    await promisify(execFile)('node', ['apps/cli/bin/tideline.cjs', ...command], { env });
    for (const [key, { read }] of Object.entries(ENTRIES))
      for (const [[op, ...args], result] of read)
        expect(await answer(`/v1/views/restored/entries/${key}/commands`, { op, args })).toMatchObject({ result });
  });
});
