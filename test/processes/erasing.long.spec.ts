import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { callTideline } from '../support/command-call.js';
import { startRealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

/** A file may be removed between the listing and the reading. */
const has = (path: string, text: string): boolean => {
  try {
    return readFileSync(path).includes(text);
  } catch {
    return false;
  }
};

test('no real file of separate programs has an erased value, SQLite and its write-ahead log included', async () => {
  const cluster = await startRealCluster({ nodes: 3, split: true, given: { 'snapshot-interval-ms': '3000' } });
  const client = await cluster.connect();
  const filesWith = (text: string): string[] =>
    readdirSync(cluster.directory, { recursive: true, encoding: 'utf8' }).filter((name) =>
      has(join(cluster.directory, name), text),
    );
  const run = async (...args: string[]): Promise<void> =>
    expect(await callTideline(['--address', cluster.addresses[0], ...args])).toMatchObject({ code: 0 });
  try {
    await client.createTopic('users', { partitions: 2, view: { archive: true } });
    for (const [key, value] of [
      ['u17', 'ann@example.com'],
      ['u18', 'bob@example.com'],
    ]) {
      await client.set('users', key, value, { ttlMs: 100 });
      await untilTrue('the archived entry', async () => filesWith(value).some((name) => name.includes('sqlite')));
      await client.set('users', key, value);
    }
    await untilTrue('a snapshot', async () => filesWith('ann@').some((name) => name.endsWith('.snap')));
    await run('erase', 'u17', 'users', '--yes');
    await run('topic', 'alter', 'users', '--compact', '--retention', '10s');
    await untilTrue('the value to leave the disks', async () => filesWith('ann@').length === 0, 60_000).finally(() =>
      expect(filesWith('ann@')).toEqual([]),
    );
    expect(filesWith('bob@').filter((name) => name.includes('sqlite'))).not.toEqual([]);
    expect(String((await client.get('users', 'u18'))?.value)).toBe('bob@example.com');
  } finally {
    await client.close();
    await cluster.stop();
  }
});
