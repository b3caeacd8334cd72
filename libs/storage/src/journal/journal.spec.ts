import { describe, expect, test } from '@jest/globals';
import { asGroupId, asOffset, asTerm } from '#kernel';
import { JournaledLogs } from '../testing/journaled-logs.js';
import { readBack } from '../testing/log-model.js';
import { sampleBatches } from '../testing/sample-batch.js';
import { encodeWrite } from './format.js';

/** Returns logs of five records each, which have joined the journal. */
const busy = (settings?: ConstructorParameters<typeof JournaledLogs>[0]) => {
  const node = new JournaledLogs(settings);
  node.append(3);
  node.time.pass(10);
  node.append(2);
  return node;
};

const endsAfterCrash = (node: JournaledLogs) => {
  node.powerCycle();
  node.start();
  return node.logs.map((log) => readBack(log, node.time).batches.length);
};

const filesWith = ({ disk }: JournaledLogs, text: string) =>
  disk.files().filter((path) => disk.contents(path).includes(text));

describe('the journal', () => {
  test('makes the appends of 16 logs durable with one write', () => {
    const node = busy({ logs: 16, limits: { preallocateFirstBytes: 0 } });
    const before = node.journal.counters.writes;
    node.append(1);
    expect(node.journal.counters.writes).toBe(before + 1);
    expect(filesWith(node, 'key-6')).toEqual(node.files);
    expect(endsAfterCrash(node)).toEqual(Array(16).fill(6));
  });

  test('lets readers see records that no segment has yet', () => {
    const node = busy();
    const [log] = node.logs;
    expect(filesWith(node, 'key-5')).toEqual(node.files);
    expect(readBack(log, node.time).batches).toEqual(
      sampleBatches(5, { group: log.group, firstOffset: 1, valueBytes: 100 }),
    );
    let headers = 0;
    log.scanHeadersSync(asOffset(1), () => headers++);
    expect(headers).toBe(5);
  });

  test('takes no large append, which goes to the segment together with the backlog', () => {
    const node = busy();
    node.append(1, { valueBytes: 40_000 });
    expect(filesWith(node, 'key-6')).toEqual(node.disk.files('.log'));
    expect(filesWith(node, 'key-5')).toEqual([...node.disk.files('.log'), ...node.files]);
  });

  test('takes no more appends of a log that writes alone', () => {
    const node = busy({ limits: { soloAppendsMax: 8 } });
    const before = node.journal.counters.appends;
    node.append(30, { logs: node.logs.slice(0, 1) });
    expect(node.journal.counters.appends).toBe(before + 8);
  });

  test('is not begun for logs that are written rarely', () => {
    const node = new JournaledLogs();
    for (let i = 0; i < 3; i++) {
      node.append(1);
      node.time.pass(2000);
    }
    expect(node.files).toEqual([]);
  });

  test('keeps no record for much longer than ten seconds, and no file when the node is idle', () => {
    const node = busy();
    node.time.pass(10_100);
    expect(filesWith(node, 'key-5')).toEqual(node.disk.files('.log'));
    node.time.pass(10_100);
    expect(node.files).toEqual([]);
    node.append(10);
    expect(filesWith(node, 'key-15')).toEqual(node.files);
    expect(endsAfterCrash(node)).toEqual([15, 15, 15]);
  });

  test('ends when it is no longer allowed, while appends go on', () => {
    const node = busy();
    node.isAllowed = false;
    node.append(1);
    expect(filesWith(node, 'key-6')).toEqual(node.disk.files('.log'));
    node.time.pass(10_100);
    expect(node.files).toEqual([]);
    expect(endsAfterCrash(node)).toEqual([6, 6, 6]);
  });

  test('leaves neither files nor handles when it is closed', () => {
    const node = busy();
    for (const closable of [...node.logs, node.journal]) node.close(closable);
    expect([node.files, node.disk.openFiles]).toEqual([[], 0]);
    expect(endsAfterCrash(node)).toEqual([5, 5, 5]);
  });

  test('stays small and delays no append while another program holds its old file', () => {
    const node = busy({ limits: { fileBytes: 8192 } });
    const { disk, time } = node;
    const { unlink } = disk;
    disk.unlink = (_path, done) => time.defer(() => done(Object.assign(new Error('in use'), { code: 'EBUSY' })));
    node.append(100);
    expect(node.files.map((path) => disk.contents(path).length <= 20_480)).toEqual([true, true]);
    disk.unlink = unlink;
    time.pass(21_000);
    expect([node.files, node.failures]).toEqual([[], []]);
    expect(endsAfterCrash(node)).toEqual([105, 105, 105]);
  });

  test('acknowledges no append of a write that fails', () => {
    const node = busy();
    node.time.pass(50);
    node.disk.failNextWrite('EIO');
    expect(() => node.append(1)).toThrow('EIO');
    expect(node.failures).toHaveLength(1);
    for (const log of node.logs) expect(() => node.append(1, { logs: [log] })).toThrow('EIO');
    for (const end of endsAfterCrash(node)) expect(end).toBeGreaterThanOrEqual(5);
  });

  test('keeps its files when the disk has no room for a backlog, also through a start that fails for that reason', () => {
    const node = busy();
    const { disk } = node;
    node.append(95);
    node.time.pass(50);
    disk.faults.capacityBytes = disk.usedBytes + 5000;
    node.time.pass(11_000);
    expect(node.failures).toMatchObject([{ code: 'ENOSPC' }]);
    for (const closable of [...node.logs, node.journal]) node.close(closable);
    expect(() => endsAfterCrash(node)).toThrow('ENOSPC');
    disk.faults.capacityBytes = Number.MAX_SAFE_INTEGER;
    expect(endsAfterCrash(node)).toEqual([100, 100, 100]);
  });

  test('lets no checkpoint get ahead of the segments', () => {
    const node = busy({ logs: 1 });
    node.await((done) =>
      node.logs[0].saveCheckpoint({ offset: asOffset(5), term: asTerm(1), bytes: Buffer.from('x') }, done),
    );
    expect(filesWith(node, 'key-5')).toContain(node.disk.files('.log')[0]);
  });

  test('has the bytes of version 1', () => {
    const chunk = { group: asGroupId(7), frames: Buffer.from('abc'), chain: 9, lastOffset: asOffset(300) };
    const { buffers } = encodeWrite({ run: 5, position: 64, number: 2, chunks: [chunk] });
    const header =
      '544c4a4e0100000005000000400000000200000000000000010000000700000003000000090000002c010000000000003806e39b';
    expect(buffers.map((buffer) => buffer.toString('hex'))).toEqual([header, '616263', header]);
  });
});
