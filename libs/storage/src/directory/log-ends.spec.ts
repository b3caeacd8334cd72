import { beforeEach, describe, expect, test } from '@jest/globals';
import { SeededRng, asGroupId, asNodeId, asOffset, asTerm } from '#kernel';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import type { PartitionLog, PersistRequest } from '../log/partition-log.js';
import { openPartitionLog } from '../log/segmented-log.js';
import { openMemberDirectory } from '../testing/member-directory.js';
import { sampleBatch } from '../testing/sample-batch.js';
import { SimulatedDisk } from '../testing/simulated-disk.js';
import type { DataDirectory } from './data-directory.js';
import { LogEnds } from './log-ends.js';
import { verifyDataDirectory } from './verify.js';

const COPY = { group: asGroupId(3), name: asNodeId(1) };
const FOLDER = 'data/group-0000000003';
const OPTIONS = { preallocateFirstBytes: 0, preallocateBytes: 0 };

describe('the record of the ends of logs', () => {
  let time: VirtualTime;
  let disk: SimulatedDisk;
  let directory: DataDirectory;
  let ends: LogEnds;
  let log: PartitionLog;

  const wait = (start: (done: (error?: Error | null) => void) => void): void => {
    let result: Error | null | undefined;
    start((error = null) => (result = error));
    time.runUntil(() => result !== undefined);
    if (result) throw result;
  };
  /** Without `isWitnessed`, the log is opened as release 0.6.0 opens it. */
  const start = ({ isWitnessed = true } = {}): void => {
    ends = new LogEnds(disk, 'data', directory);
    ends.startRecording(time);
    const witness = isWitnessed ? ends.witnessOf(COPY) : undefined;
    log = openPartitionLog({ fs: disk, directory: FOLDER, ...COPY, scheduler: time, options: OPTIONS, witness });
  };
  const stop = (): void => {
    wait((done) => log.close(done));
    wait((done) => ends.close(done));
  };
  const persist = (request: Partial<PersistRequest>): void =>
    wait((done) => log.persist({ batches: [], ...request }, done));
  const enter = (term: number, vote = 1): void =>
    persist({ state: { term: asTerm(term), vote: asNodeId(vote), commit: asOffset(0) } });
  const append = (): void =>
    persist({ batches: [sampleBatch({ group: COPY.group, firstOffset: log.lastOffset + 1, term: log.state.term })] });
  /** Copies the log's files, and returns a function that puts them back. */
  const copy = (suffix = ''): (() => void) => {
    const paths = disk.files(suffix).filter((path) => path.startsWith(FOLDER));
    const files = paths.map((path) => ({ path, bytes: disk.contents(path) }));
    return () => {
      for (const { path, bytes } of files) {
        disk.cutShort(path, bytes.length);
        disk.overwrite(path, bytes);
      }
    };
  };
  const damage = (): string[] =>
    verifyDataDirectory(disk, 'data').problems.flatMap(({ severity, what }) => (severity === 'damage' ? what : []));
  const expectRefused = (why: string): void => {
    expect(damage()).toEqual([`the log is older than the rest of the data directory: ${why}`]);
    expect(start).toThrow(why);
    expect(start).toThrow(why);
  };

  beforeEach(() => {
    time = new VirtualTime();
    disk = new SimulatedDisk(time, new SeededRng(1));
    directory = openMemberDirectory({ fs: disk, directory: 'data', nodeId: 1 });
    directory.close();
    start();
    enter(1);
    append();
  });

  test('reveals an older folder after a stop', () => {
    const putBack = copy();
    append();
    stop();
    putBack();
    expectRefused('it ends at offset 1, but had reached offset 2');
  });

  test('reveals an older folder after a power failure, even if a write of the record has failed', () => {
    time.pass(3000);
    const putBack = copy();
    append();
    time.pass(3000);
    disk.failNextWrite('EIO');
    ends.witnessOf({ ...COPY, group: asGroupId(4) }).note({ term: asTerm(1), vote: asNodeId(1), offset: asOffset(7) });
    time.pass(3000);
    disk.crash();
    time.clear();
    disk.restart();
    putBack();
    expectRefused('it ends at offset 1, but had reached offset 2');
    expect(ends.endOf({ ...COPY, group: asGroupId(4) })?.offset).toBe(7);
  });

  test.each([
    ['a term', 3, 'its hard state is of term 2, but had reached term 3'],
    ['a vote', 2, 'it lacks its vote of term 2'],
  ])('reveals an older state file that has forgotten %s', (_, term, why) => {
    enter(2, 0);
    const putBack = copy('state');
    enter(term, 2);
    stop();
    putBack();
    expectRefused(why);
  });

  test('remembers a missing log, in case an older copy of it is put back later', () => {
    stop();
    for (const path of disk.files().filter((each) => each.startsWith(FOLDER))) disk.lose(path);
    expect(start).toThrow('is missing, but this node has had that log');
    expect(disk.readdirSync(FOLDER)).toEqual([]);
  });

  test.each([true, false])('accepts a log that a later leader has cut (with the record: %s)', (isWitnessed) => {
    append();
    append();
    stop();
    start({ isWitnessed });
    enter(2);
    time.pass(3000);
    persist({ truncateAfter: asOffset(1) });
    stop();
    expect(damage()).toEqual([]);
    start();
    expect(log.lastOffset).toBe(1);
  });

  test('is void in a cluster that continues the directory, and for a copy that the node has given up', () => {
    stop();
    const successor = { ...directory, membership: { ...directory.membership!, clusterId: 'test.1' } };
    expect(new LogEnds(disk, 'data', successor).endOf(COPY)).toBeNull();
    start();
    stop();
    expect(ends.endOf(COPY)).toEqual({ term: 1, vote: 1, offset: 1 });
    ends.keepOnly(() => false);
    expect(ends.endOf(COPY)).toBeNull();
  });
});
