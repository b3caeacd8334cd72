import { describe, expect, test } from '@jest/globals';
import { TurnBudget, TidelineError, asOffset, type Clock, type Offset, type Scheduler } from '#kernel';
import type { CommandLog, TailChunk } from '#command-log';
import { encodeBatch } from '#wire';
import { Subject } from 'rxjs';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { Backlog, applyLog } from './log-pipeline.js';

const SHARE_MS = 4;
/** A batch with a value of this size fills a whole apply step. */
const STEP_VALUE_BYTES = 32 * 1024;

/** A view that counts batches as offsets, and the log that it is made from. */
const pipelineOf = (
  time: VirtualTime = new VirtualTime(),
  { clock = time, scheduler = time }: { readonly clock?: Clock; readonly scheduler?: Scheduler } = {},
) => {
  const tails: { readonly from: Offset; readonly chunks: Subject<TailChunk> }[] = [];
  const log = {
    tail: (_target: unknown, from: Offset) => {
      tails.push({ from, chunks: new Subject() });
      return tails.at(-1)!.chunks;
    },
  } as unknown as CommandLog;
  /** The bytes passed to each call of `applyBatches`. */
  const applied: number[] = [];
  const state = { released: 0, turns: 0, trimmed: 0, onApply: (): void => undefined };
  const content = {
    offset: asOffset(0),
    applyBatches: (batches: Buffer) => {
      applied.push(batches.length);
      content.offset = asOffset(content.offset + 1);
      state.onApply();
    },
  };
  const waiters = { size: 0 };
  const backlog = new Backlog(content);
  const trimmed = new Subject<void>();
  trimmed.subscribe(() => state.trimmed++);
  const subscription = applyLog(
    { target: { topic: 'orders', partition: 0 }, applier: content, backlog, waiters, trimmed },
    { log, share: new TurnBudget({ clock, scheduler }, SHARE_MS), scheduler: time },
  ).subscribe(() => state.turns++);
  const commit = (valueBytes = 8192, batches = 1): void => {
    const batch = encodeBatch([{ key: Buffer.from('k'), value: Buffer.alloc(valueBytes) }], { createTime: 1 });
    const release = (): void => {
      state.released++;
    };
    tails.at(-1)!.chunks.next({
      batches: Buffer.concat(Array.from({ length: batches }, () => batch)),
      nextOffset: asOffset(2),
      commitOffset: asOffset(1),
      release,
    });
  };
  return { time, tails, applied, state, waiters, backlog, subscription, commit };
};

describe('committed batches are applied', () => {
  test('together after the current event loop turn, so that appends are answered first', async () => {
    const { time, applied, state, commit } = pipelineOf();
    commit();
    commit();
    expect(applied).toHaveLength(0);
    await time.advance(0);
    expect(applied).toHaveLength(2);
    expect(state).toMatchObject({ released: 2, turns: 1 });
  });

  test('at once if a read is waiting', () => {
    const { applied, state, waiters, commit } = pipelineOf();
    waiters.size = 1;
    commit();
    expect(applied).toHaveLength(1);
    expect(state.released).toBe(1);
  });

  test('at once if they are small', () => {
    const { applied, state, commit } = pipelineOf();
    commit(100);
    commit(100);
    expect(applied).toHaveLength(2);
    expect(state).toMatchObject({ released: 2, turns: 2 });
  });

  test('in order: a small batch waits behind a deferred large one', async () => {
    const { time, applied, commit } = pipelineOf();
    commit();
    commit(100);
    expect(applied).toHaveLength(0);
    await time.advance(0);
    expect(applied).toHaveLength(2);
    expect(applied[0]).toBeGreaterThan(applied[1]);
  });

  test('only until the partition is closed', async () => {
    const { time, subscription, applied, state, commit } = pipelineOf();
    commit();
    subscription.unsubscribe();
    await time.advance(0);
    expect(applied).toHaveLength(0);
    expect(state.released).toBe(1);
  });

  test('only after every pause has been lifted, from the next turn on, however many have queued', async () => {
    const { time, applied, backlog, state, commit } = pipelineOf();
    const chunks = 10_000;
    backlog.pause('archive');
    backlog.pause('snapshot');
    for (let n = 0; n < chunks; n++) commit(1);
    backlog.resume('archive');
    await time.advance(0);
    expect(applied).toHaveLength(0);
    expect(backlog.commitOffset).toBe(1);
    backlog.resume('snapshot');
    expect(applied).toHaveLength(0);
    await time.advance(0);
    expect(applied).toHaveLength(chunks);
    expect(state.released).toBe(chunks);
  });

  test("from the view's offset after a tail ends, and a trimmed log is reported", async () => {
    const { time, tails, applied, state, commit } = pipelineOf();
    commit(100);
    commit();
    tails[0].chunks.error(new TidelineError('offset-out-of-range', 'trimmed'));
    await time.advance(100);
    // The chunks that had come are applied.
    expect(applied).toHaveLength(2);
    await time.advance(100);
    expect(tails.map(({ from }) => from)).toEqual([1, 3]);
    expect(state.trimmed).toBe(1);
    tails[1].chunks.complete();
    await time.advance(200);
    commit(100);
    expect(applied).toHaveLength(3);
    expect(tails).toHaveLength(3);
    expect(state.trimmed).toBe(1);
  });

  test("within each turn's time budget, but at least one per turn", () => {
    let now = 0;
    let turn: () => void = () => undefined;
    const { applied, state, subscription, commit } = pipelineOf(new VirtualTime(), {
      clock: { wallMs: () => now, monotonicMs: () => now },
      scheduler: { defer: (task) => (turn = task), after: () => () => undefined },
    });
    let applyMs = 1;
    state.onApply = () => {
      now += applyMs;
    };
    commit(STEP_VALUE_BYTES, 10);
    const appliedInTurn = (): number => {
      applied.length = 0;
      turn();
      return applied.length;
    };
    expect(appliedInTurn()).toBe(4);
    applyMs = 9;
    expect(appliedInTurn()).toBe(1);
    expect(appliedInTurn()).toBe(1);
    applyMs = 0.1;
    expect(appliedInTurn()).toBe(4);
    subscription.unsubscribe();
  });
});
