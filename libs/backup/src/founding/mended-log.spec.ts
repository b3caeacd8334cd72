import { expect, test } from '@jest/globals';
import type { ClusterMetadata, TopicEntry } from '#cluster';
import {
  ROUND_EPOCH,
  SeededRng,
  TRANSACTIONAL_ID_MIN,
  asGroupId,
  asLogTime,
  asNodeId,
  asOffset,
  asTerm,
  randomBelow,
  systemClock,
} from '#kernel';
import { OfflineLog } from '#replica';
import { OverlayFileSystem, createPath, groupDirectoryName, openPartitionLog, type CopyFolder } from '#storage';
import {
  ControlKind,
  TransactionTable,
  WholeTransactions,
  batchFirstOffset,
  batchIsControl,
  batchLastOffset,
  batchSessionHigh,
  batchIsContinued,
  encodeBatch,
  encodeControlBatch,
  encodeCounts,
  encodeMarker,
  encodeRound,
  encodeTransaction,
  forEachBatch,
  producerSession,
  setBatchSession,
  stampBatch,
  type OffsetRange,
} from '#wire';
import { MemoryFileSystem } from '../../../storage/src/testing/index.js';
import { lostHistoryOf } from '../format/lost-offsets.js';
import { withLog, type Site } from './found-cluster.js';
import { CopyChoice } from './kept-copy.js';
import { MendedLog } from './mended-log.js';
import { coverLosses } from './snapshot-cover.js';

const SEEDS = Number(process.env['SIM_SEEDS'] ?? 30);
const group = asGroupId(1);
const copy: CopyFolder = { group, name: asNodeId(1) };
const FOLDER = `/data/${groupDirectoryName(group, copy.name)}`;

const batchesIn = (run: Buffer): Buffer[] => {
  const batches: Buffer[] = [];
  forEachBatch(run, (at, length) => batches.push(Buffer.from(run.subarray(at, at + length))));
  return batches;
};

/** Returns a log with plain batches, each kind of transaction, and the fence of a split. All its transactions have ended. */
const randomLog = (upTo: (max: number) => number): { batches: Buffer[]; topic: TopicEntry } => {
  const batches = [encodeControlBatch(ControlKind.Noop, Buffer.alloc(0), 1)];
  const records = (count: number) => Array.from({ length: count }, () => ({ value: Buffer.alloc(60, 1 + upTo(200)) }));
  const producers = [0, 1, ROUND_EPOCH].map((epoch, i) => ({ producerId: TRANSACTIONAL_ID_MIN + i, epoch, number: 0 }));
  const open = new Set<(typeof producers)[number]>();
  const mark = (producer: (typeof producers)[number], step: 'begin' | 'commit' | 'abort'): void =>
    void batches.push(encodeMarker({ ...producer, step, decision: 1, transactionalId: 't' }, 1));
  const end = (producer: (typeof producers)[number]): void => {
    mark(producer, upTo(2) === 0 ? 'abort' : 'commit');
    open.delete(producer);
  };
  const short = { createTime: 1, batchBytesMax: 100 };
  const fence = encodeControlBatch(ControlKind.Fence, encodeCounts({ from: 1, to: 2 }), 1);
  for (let step = 0; step < 60; step++) {
    if (step === 30) batches.push(fence);
    const producer = producers.at(upTo(5));
    if (producer === undefined) {
      const isLong = upTo(3) === 0;
      batches.push(
        ...batchesIn(isLong ? encodeTransaction(records(3), `${step}`, short) : encodeBatch(records(2), short)),
      );
    } else if (!open.has(producer)) {
      producer.number++;
      open.add(producer);
      if (producer.epoch === ROUND_EPOCH) batches.push(...batchesIn(encodeRound(records(2), producer, short)));
      else mark(producer, 'begin');
    } else if (producer.epoch === ROUND_EPOCH || upTo(2) === 0) end(producer);
    else {
      batches.push(encodeBatch(records(1), short));
      setBatchSession(batches.at(-1)!, producerSession({ ...producer, firstNumber: step }));
    }
  }
  for (const producer of open) end(producer);
  let firstOffset = asOffset(1);
  for (const batch of batches) {
    stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(1000 + firstOffset), group });
    firstOffset = asOffset(batchLastOffset(batch) + 1);
  }
  const splits = [{ from: 1, to: 2, fences: [batchFirstOffset(fence)] }];
  return {
    batches,
    topic: { name: 't', partitions: [group, 2], splits, view: { kind: 'map' } } as unknown as TopicEntry,
  };
};

/** Returns the batches of records that readers get once the transactions that are still open have been aborted. */
const readable = (batches: readonly Buffer[]): Buffer[] => {
  const table = new TransactionTable();
  for (const batch of batches) table.apply(batch);
  for (const open of table.open) table.apply(encodeMarker({ ...open, step: 'abort', decision: 0 }, 1));
  const shown = new WholeTransactions().take(table.aborted.hiddenIn(Buffer.concat(batches)));
  return batchesIn(shown).filter((batch) => !batchIsControl(batch));
};

const write = async (fs: MemoryFileSystem, batches: readonly Buffer[]): Promise<void> => {
  const options = { segmentBytes: 2048, preallocateFirstBytes: 0, preallocateBytes: 0 };
  const log = openPartitionLog({ fs, directory: FOLDER, group, options });
  const offline = new OfflineLog(log, copy.name);
  await offline.append(batches);
  await offline.commit(9);
  await new Promise<void>((resolve) => log.close(resolve));
};

const contentsOf = (fs: MemoryFileSystem, path: string): Buffer => {
  const file = fs.openSync(path, { readOnly: true });
  return file.readSync(file.sizeSync(), 0);
};

const segmentsOf = (fs: MemoryFileSystem): string[] =>
  fs.readdirSync(FOLDER).flatMap((name) => (name.endsWith('.log') ? [`${FOLDER}/${name}`] : []));

/** Flips a bit anywhere or in a header, wipes a range, cuts a segment short, or removes a segment or the state file. */
const damage = (fs: MemoryFileSystem, upTo: (max: number) => number): void => {
  const segments = segmentsOf(fs);
  const path = segments[upTo(segments.length - 1)];
  const bytes = contentsOf(fs, path);
  const kind = upTo(6);
  const at = upTo(kind === 0 ? 63 : bytes.length);
  if (kind <= 2) fs.openSync(path, {}).writeSync(Buffer.of(bytes[at] ^ 4), at);
  else if (kind === 3) fs.openSync(path, {}).writeSync(Buffer.alloc(Math.min(512, bytes.length - at)), at);
  else if (kind === 4) fs.openSync(path, {}).truncateSync(at);
  else if (kind === 5) fs.unlinkSync(path);
  else if (fs.existsSync(`${FOLDER}/state`)) fs.unlinkSync(`${FOLDER}/state`);
};

test('a salvage of a randomly damaged log keeps every record outside the offsets that it names, and invents none', async () => {
  let lostCount = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const rng = new SeededRng(seed);
    const upTo = (max: number): number => randomBelow(rng, max + 1);
    const fs = new MemoryFileSystem();
    const site: Site = { fs, dataDir: '/data', clock: systemClock, rng };
    const { batches, topic } = randomLog(upTo);
    createPath(fs, '/data');
    await write(fs, batches);
    for (let left = upTo(2); left >= 0; left--) damage(fs, upTo);

    const metadata = { places: new Map([[group, { added: 0 }]]) } as unknown as ClusterMetadata;
    const dryRun = { ...site, fs: new OverlayFileSystem(fs) };
    const choice = new CopyChoice({ dryRun, node: copy.name, metadata, noteEnd: () => undefined });
    const { log, lost } = await choice.bestCopy(topic, 0);
    const mended: Buffer[] = [];
    await withLog(site, choice.nextCopy(group), async (next) => {
      const part = { lastOffset: log!.lastOffset, trimmedUpTo: 0 };
      await new MendedLog(site, copy, { group, topic, partition: 0 }).writeTo(next, part);
      for await (const run of next.read()) mended.push(...batchesIn(run));
      expect({ seed, fence: next.split?.offset }).toEqual({ seed, fence: topic.splits![0].fences[0] });
    });

    const isNamed = (batch: Buffer): boolean =>
      lost.some(({ from, to }) => from <= batchFirstOffset(batch) && batchLastOffset(batch) <= to);
    const texts = (kept: readonly Buffer[]) => ({ seed, batches: kept.map((batch) => batch.toString('base64')) });
    expect(texts(readable(mended))).toEqual(texts(readable(batches).filter((batch) => !isNamed(batch))));
    // A batch outside any transaction is named although its bytes are intact only if one of the three faults has hit its frame.
    const disk = Buffer.concat(segmentsOf(fs).map((path) => contentsOf(fs, path)));
    const plain = readable(batches).filter((batch) => batchSessionHigh(batch) === 0 && !batchIsContinued(batch));
    const framed = plain.filter((batch) => disk.includes(batch) && isNamed(batch));
    expect(framed.length).toBeLessThanOrEqual(3);
    lostCount += lost.length;
  }
  expect(lostCount).toBeGreaterThan(SEEDS / 2);
});

const range = (from: number, to: number): OffsetRange => ({ from: asOffset(from), to: asOffset(to) });

/** Chooses among snapshots such as `t@30`, for a whole log of 100 offsets that has lost 40 to 49 and 70 to 79. */
const coverOf = (...names: string[]) => {
  const lost = [range(40, 49), range(70, 79)];
  const kept = names.map((name) => ({ name, view: name.split('@')[0], offset: asOffset(Number(name.split('@')[1])) }));
  const log = { firstOffset: 1, lastOffset: asOffset(100), logTime: 1 };
  const topic = { name: 't', view: { kind: 'map' } } as TopicEntry;
  const cover = coverLosses(
    { kept, dropped: [] },
    { topic, partition: 0, lost, copy: { copy, log, lost, damage: 'damaged', isCut: false, spare: [] } },
  );
  return { kept: cover.kept.map(({ name }) => name), trimmedUpTo: cover.trimmedUpTo, viewLosses: cover.viewLosses };
};

test('each view keeps the snapshots that agree with its newest one, and lacks the lost offsets after that', () => {
  expect(coverOf('t@30', 't@80', 't@90', 'p@30', 'p@60')).toEqual({
    kept: ['t@80', 't@90', 'p@60'],
    trimmedUpTo: 1,
    viewLosses: [
      { view: 't', lacks: [] },
      { view: 'p', lacks: [range(70, 79)] },
    ],
  });
});

test('a log keeps its start if no snapshot has lost records, or if its map view has no snapshot', () => {
  const viewLosses = [{ view: 't', lacks: [range(40, 49), range(70, 79)] }];
  expect(coverOf('t@20', 't@30')).toEqual({ kept: ['t@20', 't@30'], trimmedUpTo: 0, viewLosses });
  expect(coverOf('p@90')).toEqual({ kept: [], trimmedUpTo: 0, viewLosses });
});

test("an intact child of a split counts as trimmed at its birth if its snapshot has its parent's lost records", () => {
  const topic = {
    name: 't',
    view: { kind: 'map' },
    splits: [{ from: 1, to: 2, fences: [60] }],
  } as unknown as TopicEntry;
  const lost = lostHistoryOf(topic, 1, (partition) => (partition === 0 ? [range(40, 49), range(70, 79)] : []));
  const log = { firstOffset: 1, lastOffset: asOffset(100), logTime: 1 };
  const child = { topic, partition: 1, lost, copy: { copy, log, lost: [], damage: null, isCut: false, spare: [] } };
  expect(coverLosses({ kept: [{ view: 't', offset: asOffset(61) }], dropped: [] }, child)).toMatchObject({
    trimmedUpTo: 61,
    viewLosses: [{ view: 't', lacks: [] }],
  });
  expect(coverLosses({ kept: [], dropped: [] }, child)).toMatchObject({
    trimmedUpTo: 0,
    viewLosses: [{ view: 't', lacks: [range(40, 49)] }],
  });
});
