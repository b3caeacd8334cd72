import {
  asLogTime,
  asNodeId,
  asOffset,
  asTerm,
  randomBelow,
  randomChance,
  type GroupId,
  type SeededRng,
} from '#kernel';
import { batchLastOffset } from '#wire';
import type { VirtualTime } from '../../../kernel/src/testing/index.js';
import type { PartitionLog, PersistRequest } from '../log/partition-log.js';
import { sampleBatches } from './sample-batch.js';
import { SimulatedDisk } from './simulated-disk.js';

/** The model that the log must be equal to. The same requests change both. */
export interface Model {
  base: number;
  batches: Uint8Array[];
  term: number;
  vote: number;
}

export const lastOf = (model: Model): number =>
  model.batches.length > 0 ? batchLastOffset(model.batches.at(-1)!) : model.base;

/** The states a crash within the request may leave, in the order in which they come about; the last is the request done. */
export const outcomes = (model: Model, request: PersistRequest): Model[] => {
  const states: Model[] = [model];
  let now = model;
  const addState = (change: Partial<Model>): void => {
    now = { ...now, ...change };
    states.push(now);
  };
  const votes = request.state ? { term: request.state.term, vote: request.state.vote } : {};
  if (request.install) {
    const { offset, keepSuffix } = request.install;
    const batches =
      keepSuffix && offset <= lastOf(now) ? now.batches.filter((batch) => batchLastOffset(batch) > offset) : [];
    addState({ base: offset, batches, ...votes });
  }
  if (request.state) addState(votes);
  if (request.truncateAfter !== undefined) {
    const { truncateAfter } = request;
    addState({ batches: now.batches.filter((batch) => batchLastOffset(batch) <= truncateAfter), ...votes });
  }
  for (const batch of request.batches) addState({ batches: [...now.batches, batch] });
  return states;
};

export const readBack = (log: PartitionLog, scheduler: VirtualTime): Model => {
  const batches: Buffer[] = [];
  let next = log.baseOffset + 1;
  while (next <= log.lastOffset) {
    let answer: Buffer | null = null;
    log.read({ from: asOffset(next), to: asOffset(next), bytesMax: 1 }, (error, bytes) => {
      if (error) throw error;
      answer = bytes;
    });
    scheduler.runUntil(() => answer !== null);
    batches.push(answer!);
    next = batchLastOffset(answer!) + 1;
  }
  return { base: log.baseOffset, batches, term: log.state.term, vote: log.state.vote };
};

export const same = (a: Model, b: Model): boolean =>
  a.base === b.base &&
  a.term === b.term &&
  a.vote === b.vote &&
  a.batches.length === b.batches.length &&
  a.batches.every((batch, i) => Buffer.compare(batch, b.batches[i]) === 0);

export const describeModel = (model: Model): string =>
  `base ${model.base}, ${model.batches.length} batches to ${lastOf(model)}, term ${model.term}, vote ${model.vote}`;

export const randomRequest = (rng: SeededRng, model: Model, group: GroupId): PersistRequest => {
  const last = lastOf(model);
  let { term } = model;
  let state: PersistRequest['state'];
  let truncateAfter: PersistRequest['truncateAfter'];
  let install: PersistRequest['install'];
  let end = last;
  if (randomChance(rng, 0.2)) {
    term += randomBelow(rng, 3);
    state = { term: asTerm(term), vote: asNodeId(randomBelow(rng, 3)), commit: asOffset(0) };
  }
  const dice = randomBelow(rng, 10);
  if (dice === 0 && model.batches.length > 0) {
    const keep = randomBelow(rng, model.batches.length + 1);
    end = keep > 0 ? batchLastOffset(model.batches[keep - 1]) : model.base;
    truncateAfter = asOffset(end);
  } else if (dice === 1) {
    const suffix = randomChance(rng, 0.5) && model.batches.length > 0;
    const offset = suffix
      ? batchLastOffset(model.batches[randomBelow(rng, model.batches.length)])
      : last + 1 + randomBelow(rng, 50);
    install = {
      offset: asOffset(offset),
      term: asTerm(term),
      logTime: asLogTime(1),
      keepSuffix: suffix,
      state: Buffer.from('state'),
    };
    if (!suffix) end = offset;
  }
  const batches = sampleBatches(randomBelow(rng, 5), {
    group,
    firstOffset: end + 1,
    term,
    logTime: 2_000_000,
    records: 1 + randomBelow(rng, 3),
    valueBytes: [10, 200, 700, 3000][randomBelow(rng, 4)],
    salt: randomBelow(rng, 1 << 30),
  });
  return {
    batches,
    ...(state && { state }),
    ...(truncateAfter !== undefined && { truncateAfter }),
    ...(install && { install }),
  };
};

export const createDisk = (scheduler: VirtualTime, rng: SeededRng): SimulatedDisk => {
  const disk = new SimulatedDisk(scheduler, rng, {
    latencyMsMin: 0.1,
    latencyMsMax: 2,
    tearBytes: randomChance(rng, 0.7) ? 512 : 4096,
    directWrites: randomChance(rng, 0.7) ? 'done' : randomChance(rng, 0.5) ? 'refused-at-open' : 'refused-at-write',
  });
  disk.mkdirSync('data');
  return disk;
};
