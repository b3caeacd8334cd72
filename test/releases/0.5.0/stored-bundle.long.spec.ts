import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TIDELINE } from '../../support/command-line.js';
import { startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';

describe('a bundle of views of release 0.5.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-0.5.0-'));
  const bundle = join(folder, 'bundle');
  let node: ReleaseNode;

  beforeAll(async () => {
    unpack('test/releases/0.5.0/bundle', bundle);
    node = await startReleaseNode([TIDELINE, 'start', '--data-dir', join(folder, 'data'), '--views', bundle]);
  });
  afterAll(async () => {
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const sell = (key: string, value: number) =>
    node.ask('POST', '/v1/topics/sales/records', { records: [{ key, type: 'sold', value }] });

  test('has format 1, and runs with its alias, JSON, included file and decorators', async () => {
    expect(JSON.parse(readFileSync(join(bundle, 'tideline-views.json'), 'utf8'))).toMatchObject({ version: 1 });
    await sell('ann', 100);
    expect(await node.ask('GET', '/v1/views/bills/entries/ann')).toEqual({ cents: 120, currency: 'EUR' });
    expect(await node.ask('GET', '/v1/views/counts/entries/ann')).toBe(1);
  });

  test('checks writes with the package that it brings', async () => {
    await expect(sell('ann', 0.5)).rejects.toThrow('no integer');
  });

  test('names the source file and the line of an error', async () => {
    await sell('bob', -1);
    await expect(node.ask('GET', '/v1/views/bills/entries/bob')).rejects.toThrow(': 404 ');
    expect(await node.ask('GET', '/v1/views/bills/dead-letters')).toMatchObject({
      events: [{ key: 'bob', place: expect.stringContaining('gross.ts:4') }],
    });
  });
});
