import { describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset, copyName, isTidelineError } from '#kernel';
import { removeTree } from '../disk/folders.js';
import { writeWholeSync } from '../disk/whole-file.js';
import { JournaledLogs } from '../testing/journaled-logs.js';
import { readBack } from '../testing/log-model.js';
import { sampleBatches } from '../testing/sample-batch.js';
import { salvageJournal } from './journal-replay.js';
import { verifyDataDirectory } from './verify.js';

/** Returns a node whose logs 1 and 2 have 30 records, of which only the first two are in their segments. Log 3 has one record. */
const written = () => {
  const node = new JournaledLogs();
  const logs = node.logs.slice(0, 2);
  node.append(1);
  node.append(1, { logs });
  node.time.pass(10);
  node.append(28, { logs });
  return node;
};

const crashed = () => {
  const node = written();
  node.powerCycle();
  const [path] = node.files;
  return { node, disk: node.disk, path, bytes: node.disk.contents(path) };
};

/** Starts the node, and returns how many records each log has, or what is wrong with it. `verify` must have foretold that. */
const outcome = (node: JournaledLogs) => {
  node.powerCycle();
  const reported = new Set(node.damage.map(({ group }) => group));
  node.start(0);
  const found = [1, 2, 3].map((group) => {
    try {
      const log = node.open(asGroupId(group));
      return log.damaged.length > 0 ? 'needs repair' : readBack(log, node.time).batches.length;
    } catch (error) {
      if (!isTidelineError(error, 'storage-damaged')) throw error;
      return 'lost';
    }
  });
  expect([...reported]).toEqual([1, 2, 3].filter((group) => typeof found[group - 1] === 'string'));
  return found;
};

describe('a replay of the journal', () => {
  test('brings back no entry that was cut', () => {
    const node = written();
    const [log] = node.logs;
    node.await((done) => log.persist({ truncateAfter: asOffset(10), batches: [] }, done));
    node.append(8, { logs: [log], salt: 1 });
    expect(outcome(node)).toEqual([18, 30, 1]);
  });

  test("gives a deleted replica's records neither to its successor, nor a new folder", () => {
    const node = written();
    const name = copyName(asNodeId(1), 1);
    node.close(node.logs[0]);
    removeTree(node.disk, 'data/group-0000000001');
    node.disk.syncDirectorySync('data/group-0000000001');
    node.append(8, { logs: [node.open(asGroupId(1), name)], salt: 1 });
    node.powerCycle();
    node.start(0);
    expect(readBack(node.open(asGroupId(1), name), node.time).batches).toHaveLength(8);
    expect(node.disk.existsSync('data/group-0000000001')).toBe(false);
  });

  test('brings back no segment that was trimmed', () => {
    const node = written();
    node.logs[0].closeSegment();
    node.append(2, { logs: [node.logs[0]] });
    node.logs[0].trimBefore(asOffset(31));
    node.time.pass(10);
    expect(outcome(node)).toEqual([2, 30, 1]);
  });

  test('finds that a last segment is missing, before the watermark says so', () => {
    const { node, disk } = crashed();
    disk.lose(disk.files('.log')[0]);
    expect(outcome(node)).toEqual(['lost', 30, 1]);
  });

  test('ignores other files in its folder', () => {
    const { node, disk } = crashed();
    disk.openSync('data/journal/.DS_Store', { create: true }).closeSync();
    disk.syncDirectorySync('data/journal');
    expect(outcome(node)).toEqual([30, 30, 1]);
  });
});

describe('a damaged journal', () => {
  test('costs nothing if one copy of a header is bad', () => {
    const { node, disk, path, bytes } = crashed();
    disk.flipBit(path, 25, 0);
    disk.flipBit(path, bytes.lastIndexOf('TLJN') + 30, 0);
    expect(outcome(node)).toEqual([30, 30, 1]);
  });

  test('costs nothing if the segment has the record, and verify only warns', () => {
    const node = written();
    node.append(1, { logs: [node.logs[0]], valueBytes: 40_000 });
    const [path] = node.files;
    node.disk.flipBit(path, node.disk.contents(path).indexOf('key-10'), 0);
    expect(verifyDataDirectory(node.disk, 'data').problems).toMatchObject([{ severity: 'warning', file: path }]);
    expect(outcome(node)).toEqual([31, 30, 1]);
  });

  test('leaves a gap in one log, which a peer repairs', () => {
    const { node, disk, path, bytes } = crashed();
    disk.flipBit(path, bytes.indexOf('key-10'), 0);
    expect(outcome(node)).toEqual(['needs repair', 30, 1]);
    const log = node.open(asGroupId(1));
    node.await((done) => log.repair(sampleBatches(1, { group: log.group, firstOffset: 10, valueBytes: 100 }), done));
    expect(outcome(node)).toEqual([30, 30, 1]);
  });

  test.each(['zeros', 'another page'])('leaves gaps if a page reads as %s', (kind) => {
    const { node, disk, path } = crashed();
    if (kind === 'zeros') disk.zero(path, 4096, 4096);
    else disk.misdirect({ path, position: 0 }, { path, position: 4096 }, 4096);
    expect(outcome(node)).toEqual(['needs repair', 'needs repair', 1]);
  });

  test('is not taken for torn if its last write is bad', () => {
    const { node, disk, path, bytes } = crashed();
    disk.flipBit(path, bytes.lastIndexOf('key-30'), 0);
    expect(outcome(node)).toEqual([30, 'lost', 1]);
  });

  test('costs all its members if both headers of its last write are bad', () => {
    const { node, disk, path, bytes } = crashed();
    const second = bytes.lastIndexOf('TLJN');
    for (const header of [bytes.lastIndexOf('TLJN', second - 1), second]) disk.flipBit(path, header + 17, 0);
    expect(outcome(node)).toEqual(['lost', 'lost', 1]);
  });

  test('costs a log whose last append may have been in an unreadable page', () => {
    const node = written();
    node.append(40, { logs: [node.logs[1]] });
    const [path] = node.files;
    node.disk.zero(path, node.disk.contents(path).indexOf('key-29'), 4096);
    expect(outcome(node)).toEqual(['lost', 'needs repair', 1]);
  });

  test('costs its members for good if it is missing, although a later journal has the same numbers', () => {
    const { node, disk, path } = crashed();
    disk.lose(path);
    expect(node.damage[0].advice).toContain('tideline salvage');
    expect(outcome(node)).toEqual(['lost', 'lost', 1]);
    node.append(9, { logs: [node.open(asGroupId(3))] });
    expect(outcome(node)).toEqual(['lost', 'lost', 10]);
  });

  test.each([
    ['is empty', () => 0, ['lost', 'lost', 1]],
    ['is cut short', (bytes: Buffer) => bytes.indexOf('key-10'), ['lost', 'lost', 1]],
    ['has a flipped bit', null, ['needs repair', 30, 1]],
  ])('costs nothing if an intact copy is put back after a start with one that %s', (_, lengthOf, before) => {
    const node = written();
    node.time.pass(2000);
    node.powerCycle();
    const [path] = node.files;
    const intact = Buffer.from(node.disk.contents(path));
    if (lengthOf === null) node.disk.flipBit(path, intact.indexOf('key-10'), 0);
    else node.disk.cutShort(path, lengthOf(intact));
    expect(outcome(node)).toEqual(before);
    expect(node.damage[0].advice).toContain("put intact copies of the journal's files back");
    writeWholeSync(node.disk, path, intact);
    expect(outcome(node)).toEqual([30, 30, 1]);
  });

  test('is ignored if it is put back after its log was repaired, or cut', () => {
    const { node, disk, path, bytes } = crashed();
    const intact = Buffer.from(bytes);
    disk.flipBit(path, bytes.indexOf('key-10'), 0);
    disk.flipBit(path, bytes.indexOf('key-5'), 0);
    node.start(0);
    const [repaired, cut] = [1, 2].map((group) => node.open(asGroupId(group)));
    for (const firstOffset of [5, 10])
      node.await((done) => repaired.repair(sampleBatches(1, { group: repaired.group, firstOffset }), done));
    node.await((done) => cut.persist({ truncateAfter: asOffset(10), batches: [] }, done));
    writeWholeSync(disk, path, intact);
    expect(outcome(node)).toEqual([30, 10, 1]);
  });

  test('is missed by a log that was repaired after the replay of an earlier one', () => {
    const { node, disk, path, bytes } = crashed();
    disk.flipBit(path, bytes.indexOf('key-10'), 0);
    node.start();
    const [log] = node.logs;
    node.await((done) => log.repair(sampleBatches(1, { group: log.group, firstOffset: 10, valueBytes: 100 }), done));
    node.append(9, { logs: [log] });
    node.powerCycle();
    disk.lose(node.files[0]);
    expect(outcome(node)).toEqual(['lost', 30, 1]);
  });

  test('costs its members if its newest file is missing', () => {
    const node = written();
    // This member never settles, so the logs still name the older file.
    node.journal.join({ settle: () => undefined });
    node.time.pass(10_100);
    node.append(1, { logs: [node.logs[0]] });
    node.disk.lose(node.files[1]);
    expect(outcome(node)).toEqual(['lost', 'lost', 1]);
  });
});

describe('a salvage', () => {
  test('keeps everything of a whole journal', () => {
    const { node, disk } = crashed();
    expect(salvageJournal(disk, 'data')).toEqual([]);
    expect(outcome(node)).toEqual([30, 30, 1]);
  });

  test('keeps the segments of logs whose journal is missing', () => {
    const node = written();
    node.time.pass(2000);
    node.powerCycle();
    node.disk.lose(node.files[0]);
    expect(salvageJournal(node.disk, 'data')).toHaveLength(2);
    expect(outcome(node)).toEqual([2, 2, 1]);
  });

  test('keeps the records before the end of a journal that was cut short, which the watermark reveals', () => {
    const node = written();
    node.time.pass(2000);
    node.powerCycle();
    const [path] = node.files;
    node.disk.cutShort(path, node.disk.contents(path).indexOf('key-10'));
    expect(node.damage[0].what).toContain('journal');
    expect(outcome(node)).toEqual(['lost', 'lost', 1]);
    expect(salvageJournal(node.disk, 'data')).toHaveLength(2);
    expect(outcome(node)).toEqual([9, 9, 1]);
  });

  test('keeps the records before a damaged one, also after a start has deleted the journal', () => {
    const { node, disk, path, bytes } = crashed();
    disk.flipBit(path, bytes.indexOf('key-10'), 0);
    outcome(node);
    expect(salvageJournal(disk, 'data')).toEqual(['data/group-0000000001']);
    expect(outcome(node)).toEqual([9, 30, 1]);
    expect(disk.contents(disk.files('.torn')[0]).includes('key-30')).toBe(true);
  });
});

describe('verify', () => {
  test('counts the records in the journal, and changes nothing', () => {
    const { disk } = crashed();
    const before = disk.operations;
    expect(verifyDataDirectory(disk, 'data')).toMatchObject({
      problems: [],
      groups: [{ lastOffset: 30 }, { lastOffset: 30 }, { lastOffset: 1 }],
    });
    expect(disk.operations).toBe(before);
  });

  test('finds no damage in a running node whose watermarks are ahead of its segments', () => {
    const { disk, time } = written();
    time.pass(2000);
    disk.lockSync('data');
    expect(verifyDataDirectory(disk, 'data')).toMatchObject({ inUse: true, problems: [] });
  });

  test.each([
    ['missing', [1, 2]],
    ['damaged', [1]],
  ])('reports the same logs while a node runs that has started with a %s journal', (kind, groups) => {
    const { node, disk, path, bytes } = crashed();
    if (kind === 'missing') disk.lose(path);
    else disk.flipBit(path, bytes.indexOf('key-30'), 0);
    node.start(0);
    const { damage } = node;
    expect(damage.map(({ group }) => group)).toEqual(groups);
    disk.lockSync('data');
    expect(node.damage).toEqual(damage);
  });
});
