import { expect, test } from '@jest/globals';
import { SeededRng, THIS_PROGRAM, asOffset, type GroupId } from '#kernel';
import type { Group } from '#replica';
import { openPartitionLog, verifyDataDirectory, type PartitionLog } from '#storage';
import { decodeRecords, encodeBatch, forEachBatch } from '#wire';
import { VirtualTime } from '../../../libs/kernel/src/testing/index.js';
import { MemoryNetwork } from '../../../libs/net/src/testing/index.js';
import {
  FailingOperations,
  SimulatedDisk,
  openMemberDirectory,
  passingErrors,
  sampleBatch,
  type PassingError,
} from '../../../libs/storage/src/testing/index.js';
import { LogProcess } from './log-process.js';

/* Fails each file operation of a sole node in turn. The steps that need peers are in libs/replica/src/group/passing-errors.long.spec.ts. */

const LOG = { segmentBytes: 4096, preallocateFirstBytes: 0, preallocateBytes: 0 };
const OPTIONS = {
  dataDir: 'data',
  bind: 'host',
  logPort: 7410,
  peerPort: 7411,
  join: [],
  region: '',
  zone: '',
  memory: 2 ** 30,
  connectionsMax: 10,
  requestTimeoutMs: 10_000,
  segmentBytes: LOG.segmentBytes,
  journal: true,
  electionTimeoutMs: 1000,
  heartbeatMs: 100,
  readMode: 'barrier',
  replaceAfter: 600_000,
  moveRate: 0,
  topics: [{ name: 'orders', partitions: 2 }],
} as const;

const fail = (error: Error): never => {
  throw error;
};

/** A node whose disk outlives its processes. Each method throws if the process ends meanwhile. */
class SoleNode {
  readonly time = new VirtualTime();
  readonly rng = new SeededRng(1);
  readonly disk = new SimulatedDisk(this.time, this.rng.fork(), { directWrites: 'refused-at-open' });
  readonly operations = new FailingOperations(this.disk, this.time);
  /** The acknowledged values that no trim was asked to remove, by group and offset. */
  acknowledged = new Map<`${GroupId}@${number}`, string>();
  /** All that a process has said of damage or loss. */
  readonly complaints: string[] = [];
  log!: LogProcess;
  private written = 0;

  get groups(): Group[] {
    return this.log.topics.flatMap(({ partitions }) => partitions.flatMap((id) => this.log.node.group(id) ?? []));
  }

  async start(durability: 'sync' | 'os' = 'sync'): Promise<void> {
    const { time, rng, disk: fs, complaints } = this;
    if (fs.isDown) fs.restart();
    const machine = { clock: time, scheduler: time, rng, ids: rng, fs };
    this.log = new LogProcess(
      { ...machine, transport: new MemoryNetwork(machine).transport('host') },
      {
        options: { ...OPTIONS, durability },
        directory: openMemberDirectory({ fs, directory: 'data', nodeId: 1, level: THIS_PROGRAM.level, rng }),
        addresses: { log: 'host:7410', peer: 'host:7411' },
        holds: ['log'],
        say: () => undefined,
        sayError: (message) => complaints.push(message),
        onDamage: (group, state) => complaints.push(`group ${group}: ${state}`),
        onFatal: (error) => time.defer(() => fail(error)),
        onRefused: fail,
        scale: {
          log: LOG,
          journal: { preallocateFirstBytes: 0, fileMs: 500, soloAppendsMax: Infinity },
          reserve: { reserveBytes: 0, keptBelowBytes: 0 },
        },
      },
    );
    await this.finish(this.log.start());
    await this.untilLed();
  }

  untilLed(): Promise<void> {
    const isLed = (group: Group): boolean => group.isEstablishedLeader && group.readableOffset === group.lastOffset;
    return this.until(() => this.log.topics.length > 0 && !this.log.follower!.isOpening && this.groups.every(isLed));
  }

  /** Ends the process at once. */
  kill(): void {
    if (!this.disk.isDown) this.disk.stop();
    this.time.clear();
  }

  async until(condition: () => boolean): Promise<void> {
    const endMs = this.time.monotonicMs() + 20_000;
    for (;;) {
      // All promise reactions run before the next tick.
      await new Promise((resolve) => process.nextTick(resolve));
      if (condition()) return;
      if (!this.time.step(endMs)) throw new Error('the node does not go on');
    }
  }

  async finish<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    await this.until(() => isSettled);
    return promise;
  }

  /** Appends so many records to each partition, all at the same moments, which makes the logs use the journal. */
  async append(count: number): Promise<void> {
    const appendTo = (group: Group): Promise<void> =>
      new Promise((resolve, reject) => {
        const value = String(++this.written).padEnd(900, '.');
        group.append(encodeBatch([{ value: Buffer.from(value) }], { createTime: 0 }), {}, (error, appended) => {
          if (error !== null) return reject(error);
          this.acknowledged.set(`${group.id}@${appended!.firstOffset}`, value);
          resolve();
        });
      });
    for (let i = 0; i < count; i++) await this.finish(Promise.all(this.groups.map(appendTo)));
  }

  async trim(group: Group, before: number): Promise<void> {
    for (let offset = 1; offset < before; offset++) this.acknowledged.delete(`${group.id}@${offset}`);
    await this.finish(new Promise((resolve) => group.trimBefore(asOffset(before), resolve)));
  }

  /** Returns the places of the acknowledged values that the node does not serve. */
  async missing(): Promise<string[]> {
    const missing = new Map(this.acknowledged);
    for (const group of this.groups) {
      for (let from = group.logStartOffset; from <= group.readableOffset;) {
        const { batches, nextOffset } = await this.finish(
          new Promise<{ batches: Buffer; nextOffset: typeof from }>((resolve, reject) =>
            group.read({ from, maxBytes: 65_536 }, (error, result) => (error ? reject(error) : resolve(result!))),
          ),
        );
        forEachBatch(batches, (at) => {
          for (const { offset, value } of decodeRecords(batches, at))
            if (missing.get(`${group.id}@${offset}`) === String(value)) missing.delete(`${group.id}@${offset}`);
        });
        from = nextOffset;
      }
    }
    return [...missing.keys()];
  }

  /** Opens a log of the stopped node, and appends a batch that nobody is told of. */
  async withUnacknowledged(group: GroupId): Promise<PartitionLog> {
    const directory = this.log.directory.groupDirectory(group);
    const log = openPartitionLog({ fs: this.disk, directory, group, scheduler: this.time, options: LOG });
    const batch = sampleBatch({ group, firstOffset: log.lastOffset + 1, term: log.lastTerm, logTime: log.lastLogTime });
    await this.finish(new Promise((resolve) => log.persist({ batches: [batch] }, resolve)));
    return log;
  }
}

/** Gives the first partition a trimmed log with two checkpoints, and the second one a log of several segments. */
const fill = async (node: SoleNode): Promise<void> => {
  await node.start();
  await node.append(9);
  await node.trim(node.groups[0], 7);
  expect(node.groups[0].logStartOffset).toBeGreaterThan(1);
};

interface Story {
  readonly prepare: (node: SoleNode) => Promise<void>;
  /** The work that follows the start. If there is any, only its operations fail. */
  readonly work?: (node: SoleNode) => Promise<void>;
}

const STORIES: Record<string, Story> = {
  'its first start': { prepare: async () => undefined },
  'a start after a crash, with a journal': {
    prepare: async (node) => {
      await fill(node);
      await node.append(2);
      node.disk.crash();
      expect(node.disk.files('.journal')).not.toEqual([]);
    },
  },
  'a start with a torn tail and an unfinished cut': {
    prepare: async (node) => {
      await fill(node);
      const [first, second] = node.groups.map(({ id }) => id);
      await node.finish(node.log.close());
      const { disk } = node;
      await node.withUnacknowledged(first);
      const log = await node.withUnacknowledged(second);
      // The power fails after the cut has been noted in the log's state.
      disk.crashAtOperation = disk.operations + 2;
      log.persist({ truncateAfter: asOffset(log.lastOffset - 1), batches: [] }, () => undefined);
      await node.until(() => disk.isDown);
      disk.restart();
      const torn = disk.files('.log').findLast((path) => path.startsWith(node.log.directory.groupDirectory(first)))!;
      disk.cutShort(torn, disk.contents(torn).length - 10);
      const found = verifyDataDirectory(disk, 'data').problems.map(({ what }) => what);
      expect(found.join()).toMatch(/a crash cut short.*begun and not finished/);
    },
  },
  'appends, trims, a new and a deleted topic, and a stop': {
    prepare: async (node) => {
      await fill(node);
      await node.finish(node.log.close());
    },
    work: async (node) => {
      await node.append(3);
      await node.trim(node.groups[1], 7);
      await node.missing();
      const leader = node.log.local.leader!;
      await node.finish(leader.createTopic({ name: 'brief' }));
      await node.untilLed();
      await node.finish(leader.deleteTopic({ group: node.groups[2].id }));
      const endMs = node.time.monotonicMs() + 600;
      await node.until(() => node.time.monotonicMs() > endMs);
      await node.finish(node.log.close());
    },
  },
};

test.each(Object.keys(STORIES))('a node has lost nothing after any passing error during %s', async (story) => {
  const { prepare, work } = STORIES[story];
  const node = new SoleNode();
  const { disk, operations, complaints } = node;
  await prepare(node);
  node.kill();
  const { acknowledged } = node;
  const before = disk.snapshot();

  const attempt = async (fault: PassingError | null): Promise<{ count: number; wrong: string[] }> => {
    disk.putBack(before);
    node.acknowledged = new Map(acknowledged);
    if (work) await node.start();
    operations.begin(fault);
    await (work ? work(node) : node.start()).catch((thrown: Error) => {
      if (fault === null) throw thrown;
    });
    const { count, failed } = operations;
    node.kill();
    operations.begin(null);
    const missing = await node.start().then(
      () => node.missing(),
      (thrown: Error) => [thrown.message],
    );
    node.kill();
    const wrong = [...complaints.splice(0), ...missing];
    return { count, wrong: wrong.map((each) => `${JSON.stringify(fault)}, ${failed}: ${each}`) };
  };

  const healthy = await attempt(null);
  const { wrong } = healthy;
  for (const error of passingErrors(healthy.count)) wrong.push(...(await attempt(error)).wrong);
  expect(wrong).toEqual([]);
});

test('with the durability os, a power failure may cost partitions, but the node starts and knows its topics', async () => {
  const node = new SoleNode();
  await node.start('os');
  await node.finish(node.log.local.leader!.createTopic({ name: 'later' }));
  await node.untilLed();
  await node.append(3);
  const { disk } = node;
  const unsynced = disk.files('.log').filter((path) => disk.durableBytes(path)?.equals(disk.contents(path)) !== true);
  expect(unsynced.map((path) => path.split('/')[1])).toEqual(expect.arrayContaining(['group-0000000001']));
  disk.crash();
  node.kill();
  await node.start('os');
  expect(node.log.topics.map(({ name }) => name)).toEqual(['orders', 'later']);
});
