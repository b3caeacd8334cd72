import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import {
  restoreBackup,
  salvageDirectory,
  verifyBackup,
  type BackupResult,
  type BackupSource,
  type Survey,
} from '#backup';
import { TidelineError } from '#kernel';
import { openDataDirectory, type FileSystem } from '#storage';
import { addStrayFiles } from '../../../libs/storage/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { backUpNode, fs, offlineSite, type BackupOptions } from './test-backups.js';
import { copyFolder } from '../../support/copy-folder.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const root = join(folder, 'backup');
let names = 0;
const newPath = (): string => join(folder, `path-${++names}`);

let node: TestNode;
let restored: TestNode | null = null;
/** The time between the good writes and the mistakes. */
let beforeMistake: number;
let first: BackupResult;
let second: BackupResult;
let filesOfFirst: Record<string, string>;

const backUp = (to: string, { from = node, ...options }: BackupOptions & { readonly from?: TestNode } = {}) =>
  backUpNode(from, to, options);

const siteAt = (dataDir: string, fileSystem = fs) => ({ ...offlineSite(dataDir, node.clock), fs: fileSystem });

const restore = (dataDir: string, { from = root, until = null as number | null } = {}) =>
  restoreBackup({ ...siteAt(dataDir), root: from, until });

const startOn = async (dataDir: string): Promise<TestNode> =>
  (restored = await startTestNode({ options: { 'data-dir': dataDir } }));

const rest = async ({ url }: TestNode, method: string, path: string, body?: object, headers: object = {}) => {
  const json = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } };
  const response = await fetch(`${url}/v1${path}`, { method, ...json });
  return { status: response.status, ...((await response.json()) as object) } as Record<string, unknown>;
};

const valueOf = async ({ client }: TestNode, view: string, key: string): Promise<string | undefined> =>
  (await client.get(view, key))?.value.toString();

const hashesIn = (path: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(path, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
      .map((file) => [file, createHash('sha256').update(readFileSync(file)).digest('hex')]),
  );

const copyOfBackup = (): string => {
  const copy = newPath();
  copyFolder(root, copy);
  return copy;
};

const flipByte = (file: string, at: number): void => {
  const bytes = readFileSync(file);
  bytes[at] ^= 1;
  writeFileSync(file, bytes);
};

const PAYMENT = [{ records: [{ key: 'paid', value: 1 }] }, { 'idempotency-key': 'payment-1' }] as const;
let payment: unknown;
let groupBeforeMistake: unknown;

beforeAll(async () => {
  node = await startTestNode({ topics: ['orders:2', 'drafts'] });
  const { client } = node;
  await client.append(
    'orders',
    Array.from({ length: 200 }, (_, n) => ({ key: `o${n}`, value: 'x'.repeat(100) })),
  );
  await client.set('drafts', 'letter', 'dear');
  await client.set('default', 'price', '5');
  payment = await rest(node, 'POST', '/topics/default/records', ...PAYMENT);
  groupBeforeMistake = await rest(node, 'PUT', '/groups/billing/offsets', { topic: 'orders', to: 'earliest' });
  first = await backUp(root);
  filesOfFirst = hashesIn(root);
  await client.set('default', 'price', '6');
  await node.advance('10s');
  beforeMistake = node.clock.wallMs();
  await node.advance('10s');
  await client.set('default', 'price', '0');
  await client.deleteTopic('drafts');
  await client.createTopic('later');
  await rest(node, 'PUT', '/groups/billing/offsets', { topic: 'orders', to: 'latest' });
  second = await backUp(root);
});

afterEach(async () => {
  await restored?.stop();
  restored = null;
});

afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

describe('a backup', () => {
  test('adds only what is new, and changes no earlier file', async () => {
    expect(second.newBytes).toBeLessThan(first.newBytes / 4);
    expect(hashesIn(root)).toMatchObject(filesOfFirst);
    expect(readdirSync(root)).toEqual(['000001', '000002']);
    expect(await verifyBackup({ fs, root })).toMatchObject({
      ok: true,
      runs: [{ time: first.time }, { time: second.time }],
    });
  });

  test('that fails or is killed leaves the earlier runs whole, and the next one removes its remains', async () => {
    const copy = copyOfBackup();
    const before = hashesIn(copy);
    const logEnd: BackupSource['logEnd'] = () => Promise.reject(new TidelineError('forbidden', 'no more'));
    await expect(backUp(copy, { change: (source) => ({ ...source, logEnd }) })).rejects.toThrow('no more');
    expect(hashesIn(copy)).toEqual(before);
    mkdirSync(join(copy, 'partial/000003/data'), { recursive: true });
    writeFileSync(join(copy, 'partial/000003/data/0-1.log'), 'half');
    expect(await verifyBackup({ fs, root: copy })).toMatchObject({ ok: true });
    await backUp(copy);
    expect(readdirSync(copy)).toEqual(['000001', '000002', '000003']);
    expect(await verifyBackup({ fs, root: copy })).toMatchObject({ ok: true });
  });

  test('makes another pass when a log is trimmed under it, and leaves the log out if that goes on', async () => {
    const trimming =
      (times: number) =>
      (source: BackupSource): BackupSource => ({
        ...source,
        readLog: (request) =>
          request.group === 2 && times-- > 0
            ? Promise.reject(new TidelineError('offset-out-of-range', 'the offset is trimmed'))
            : source.readLog(request),
      });
    expect((await backUp(newPath(), { change: trimming(2) })).bytes).toBeGreaterThan(first.bytes - 1000);
    expect((await backUp(newPath(), { change: trimming(Infinity) })).unsaved).toEqual([
      { name: 'orders/0', savedAt: null, reason: expect.stringContaining('the offset is trimmed') },
    ]);
  });

  test('copies a log anew that no longer has the last batch of the earlier run', async () => {
    const diverged = (source: BackupSource): BackupSource => ({
      ...source,
      readLog: (request) =>
        request.maxBytes === 1 ? Promise.resolve({ batches: Buffer.alloc(80) }) : source.readLog(request),
    });
    const { bytes, newBytes } = await backUp(copyOfBackup(), { change: diverged });
    expect(newBytes).toBe(bytes);
  });

  test('succeeds although the cluster does not record it', async () => {
    const recordBackup = () => Promise.reject(new TidelineError('unsupported-version', 'no such method'));
    expect(await backUp(newPath(), { change: (source) => ({ ...source, recordBackup }) })).toMatchObject({
      unsaved: [],
      recordingProblem: 'that needs all nodes to run 0.4.0 or later',
    });
  });

  test('refuses a folder with other files, and one that another backup is writing to', async () => {
    await expect(backUp(folder)).rejects.toThrow(/and no backup: name an empty or a new folder/);
    const busy = newPath();
    const results = await Promise.allSettled([backUp(busy), backUp(busy)]);
    expect(results.flatMap((result) => (result.status === 'rejected' ? String(result.reason) : []))).toEqual([
      expect.stringContaining('another tideline backup is writing'),
    ]);
  });
});

describe('a restore', () => {
  test('keeps ETags, groups and idempotency keys, and uses no offset of the old cluster again', async () => {
    const lost = await node.client.set('default', 'unsaved', 'lost');
    const dataDir = newPath();
    const { clusterId } = await restore(dataDir);
    const fresh = await startOn(dataDir);
    expect(await fresh.client.get('default', 'price')).toEqual(await node.client.get('default', 'price'));
    expect(await valueOf(fresh, 'default', 'unsaved')).toBeUndefined();
    expect(await rest(fresh, 'GET', '/groups/billing')).toEqual(await rest(node, 'GET', '/groups/billing'));
    expect(await rest(fresh, 'POST', '/topics/default/records', ...PAYMENT)).toEqual(payment);
    expect((await fresh.client.set('default', 'next', '1')).offset).toBeGreaterThan(lost.offset + 1e6);
    await expect(backUp(root, { from: fresh })).rejects.toThrow(`and this is ${clusterId}: name another folder`);
  });

  test('until a time has the entries, topics and offsets from before a mistake', async () => {
    const dataDir = newPath();
    const { deviations } = await restore(dataDir, { until: beforeMistake });
    expect(deviations).toEqual([
      { name: 'drafts/0', time: first.time, reason: 'it was deleted before the next backup' },
    ]);
    const earlier = await startOn(dataDir);
    expect([await valueOf(earlier, 'default', 'price'), await valueOf(earlier, 'drafts', 'letter')]).toEqual([
      '6',
      'dear',
    ]);
    expect(await rest(earlier, 'GET', '/topics/later')).toMatchObject({ status: 404 });
    expect(await rest(earlier, 'GET', '/groups/billing')).toEqual(groupBeforeMistake);
  });

  test('refuses a time before the cluster began', async () => {
    await expect(restore(newPath(), { until: first.time - 3_600_000 })).rejects.toThrow(/does not reach back/);
  });

  const largestLog = (copy: string): string =>
    Object.keys(hashesIn(join(copy, '000001/data'))).sort((a, b) => readFileSync(b).length - readFileSync(a).length)[0];
  const manifestOf = (copy: string): string => join(copy, '000002/manifest.json');
  const rewrite = (file: string, from: string, to: string): void =>
    writeFileSync(file, readFileSync(file, 'utf8').replace(from, to));

  test.each<[string, (copy: string) => void, RegExp]>([
    ['a flipped bit', (copy) => flipByte(largestLog(copy), 5000), /\.log fails its checksum/],
    ['a file that is cut short', (copy) => writeFileSync(largestLog(copy), 'short'), /has 5 bytes instead of/],
    ['a missing file', (copy) => rmSync(largestLog(copy)), /\.log is missing/],
    [
      'an edited manifest',
      (copy) => rewrite(manifestOf(copy), 'orders/1', 'orders/2'),
      /manifest.json fails its checksum/,
    ],
    ['half a manifest', (copy) => writeFileSync(manifestOf(copy), '{"format":1,'), /is not valid JSON/],
  ])('and verify find %s, and nothing is written', async (_name, damage, message) => {
    const [copy, dataDir] = [copyOfBackup(), newPath()];
    damage(copy);
    expect(await verifyBackup({ fs, root: copy })).toMatchObject({
      ok: false,
      problems: [expect.stringMatching(message)],
    });
    await expect(restore(dataDir, { from: copy })).rejects.toThrow(message);
    expect(existsSync(dataDir)).toBe(false);
  });

  test('refuses a backup of a later version', async () => {
    const copy = copyOfBackup();
    rewrite(manifestOf(copy), '"format":1', '"format":3');
    await expect(restore(newPath(), { from: copy })).rejects.toMatchObject({ code: 'unsupported-version' });
  });

  test('takes the run before one whose manifest has not arrived, and says so', async () => {
    const copy = copyOfBackup();
    rmSync(manifestOf(copy));
    expect(await restore(newPath(), { from: copy })).toMatchObject({
      time: first.time,
      notes: [expect.stringContaining('000002')],
    });
    expect(await verifyBackup({ fs, root: copy })).toMatchObject({ ok: false });
  });

  test('refuses a directory that is in use or not empty, and leaves it as it is', async () => {
    const dataDir = newPath();
    const directory = openDataDirectory({ fs, directory: dataDir });
    await expect(restore(dataDir)).rejects.toMatchObject({ code: 'directory-locked' });
    directory.close();
    const before = hashesIn(dataDir);
    await expect(restore(dataDir)).rejects.toThrow(/is not empty, it has node.meta/);
    expect(hashesIn(dataDir)).toEqual(before);
  });

  test('that is interrupted leaves a directory on which no node starts, until it is run again', async () => {
    const dataDir = newPath();
    const failing: FileSystem = {
      ...fs,
      mkdirSync: (path) => {
        if (path.includes('group-0000000003')) throw new Error('the disk is gone');
        fs.mkdirSync(path);
      },
    };
    await expect(restoreBackup({ ...siteAt(dataDir, failing), root, until: null })).rejects.toThrow('the disk is gone');
    expect(() => openDataDirectory({ fs, directory: dataDir })).toThrow(/is unfinished/);
    await restore(dataDir);
    openDataDirectory({ fs, directory: dataDir }).close();
  });
});

describe('a salvage', () => {
  test('says which logs are damaged or missing, changes nothing unless confirmed, and keeps what is intact', async () => {
    const dataDir = newPath();
    await restore(dataDir);
    rmSync(join(dataDir, 'group-0000000001'), { recursive: true });
    flipByte(join(dataDir, 'group-0000000002/00000000000000000001.log'), 2000);
    const before = hashesIn(dataDir);
    let survey: Survey | undefined;
    const declined = salvageDirectory({
      ...siteAt(dataDir),
      confirm: (found) => ((survey = found), Promise.reject(new Error('no'))),
    });
    await expect(declined).rejects.toThrow('no');
    expect(hashesIn(dataDir)).toEqual(before);
    expect(survey!.partitions.slice(0, 3)).toMatchObject([
      { topic: 'default', log: null, damage: null },
      { topic: 'orders', partition: 0, lost: [expect.anything()], damage: expect.stringContaining('damaged') },
      { topic: 'orders', partition: 1, log: { firstOffset: 1 }, view: 'log' },
    ]);
    await salvageDirectory({ ...siteAt(dataDir), confirm: async () => undefined });
    const salvaged = await startOn(dataDir);
    const { lastOffset } = await salvaged.client.extent('orders', 1);
    expect((await salvaged.client.set('default', 'next', '1')).offset).toBeGreaterThan(lastOffset);
    const { entries } = await salvaged.client.scan('orders', { limit: 1000 });
    const [{ from, to }] = survey!.partitions[1].lost;
    const { entries: inFirst } = await node.client.scan('orders', { partition: 0, limit: 1000 });
    const lost = inFirst.filter(({ offset }) => from <= offset && offset <= to).map(({ key }) => String(key));
    const { entries: all } = await node.client.scan('orders', { limit: 1000 });
    expect(entries.map(({ key }) => String(key)).sort()).toEqual(
      all
        .map(({ key }) => String(key))
        .filter((key) => !lost.includes(key))
        .sort(),
    );
    expect(readdirSync(join(dataDir, 'unused'))).toEqual([expect.stringContaining('group-0000000002')]);
  });

  test('refuses a folder that is no data directory', async () => {
    await expect(salvageDirectory({ ...siteAt(root), confirm: async () => undefined })).rejects.toThrow(
      'is no data directory',
    );
  });
});

test('a backup, its check, a restore, a salvage and a node pass over stray files in every folder', async () => {
  const [saved, dataDir] = [newPath(), newPath()];
  for (const path of [saved, dataDir]) {
    mkdirSync(path);
    addStrayFiles(fs, path);
  }
  await node.client.set('default', 'among', 'strays');
  await backUp(saved);
  addStrayFiles(fs, saved);
  await backUp(saved);
  expect((await verifyBackup({ fs, root: saved })).problems).toEqual([]);
  await restore(dataDir, { from: saved });
  expect(readdirSync(dataDir)).toContain('.Spotlight-V100');
  addStrayFiles(fs, dataDir);
  await salvageDirectory({ ...siteAt(dataDir), confirm: async () => undefined });
  expect(await valueOf(await startOn(dataDir), 'default', 'among')).toBe('strays');
});

test('a backup needs admin on the whole cluster, and holds the users', async () => {
  const [admin, reader] = [
    { name: 'root', secret: 'a long password' },
    { name: 'reader', secret: 'another password' },
  ];
  const login = ({ name, secret }: typeof reader) => ({ authorization: `Basic ${btoa(`${name}:${secret}`)}` });
  await rest(node, 'POST', '/users', { name: 'root', password: admin.secret, allow: ['admin'] });
  await untilTrue('the first user to count', async () => (await rest(node, 'GET', '/topics')).status === 401);
  await rest(
    node,
    'POST',
    '/users',
    { name: 'reader', password: reader.secret, allow: ['read *', 'admin orders'] },
    login(admin),
  );
  await expect(backUp(root)).rejects.toMatchObject({ code: 'unauthorized' });
  await expect(backUp(root, { credentials: reader })).rejects.toMatchObject({ code: 'forbidden' });
  const describeSource = async () => ({ clusterId: first.clusterId, hasJoinSecret: false, externalTopics: [] });
  const change = (source: BackupSource): BackupSource => ({ ...source, describeSource });
  await expect(backUp(root, { credentials: reader, change })).rejects.toMatchObject({ code: 'forbidden' });
  await backUp(root, { credentials: admin });
  const surveyed: Survey[] = [];
  const dataDir = newPath();
  await restore(dataDir);
  await salvageDirectory({ ...siteAt(dataDir), confirm: async (survey) => void surveyed.push(survey) });
  expect(surveyed).toMatchObject([{ users: 2 }]);
});
