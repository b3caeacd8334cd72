import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { TidelineClient } from '#client';
import { isTidelineError, randomBelow } from '#kernel';
import { untilTrue } from '../../../support/until-true.js';
import type { Simulation } from '../simulation.js';
import type { Answer, Model, Moment } from './model.js';
import { answerTo, readsFor } from './reads.js';

/** The longest time that each reader's function spends between its reads. */
const THINK_MS_MAX = { calls: [0, 0, 300, 800], live: [50, 400, 400] };
const CALL_PAUSE_MS_MAX = 200;
const CALL_TIMEOUT_MS = 10_000;
/** This covers an election, a view's new build, and the longest rest of a topic. */
const RECOVERY_MS_MAX = 30_000;

interface Reader {
  readonly name: string;
  moment: Moment;
  /** The last result, and when the run or call that gave it began. */
  answers: readonly Answer[];
  beganMs: number;
}

/** Calls `atOneMoment`, follows live pages, and checks every result against the model. */
export class Readers {
  /** Whether a fault may still make a call fail. */
  areExcused = false;
  /** The number of calls that have made their first reads, and not yet their last. */
  thinking = 0;
  private readonly callers: Reader[] = [];
  private readonly pages: Reader[] = [];
  private isCalling = false;
  private loops: Promise<void>[] = [];

  constructor(
    private readonly simulation: Simulation,
    private readonly client: TidelineClient,
    private readonly model: Model,
    private readonly count: (what: string) => void,
  ) {
    for (const thinkMsMax of THINK_MS_MAX.calls) this.add(this.callers, `the caller of up to ${thinkMsMax} ms`);
    for (const thinkMsMax of THINK_MS_MAX.live) this.follow(thinkMsMax);
  }

  startCalls(): void {
    this.isCalling = true;
    this.loops = this.callers.map(async (caller, i) => {
      for (; this.isCalling; await pause(this.simulation.upTo(CALL_PAUSE_MS_MAX)))
        await this.call(caller, THINK_MS_MAX.calls[i]);
    });
  }

  async stopCalls(): Promise<void> {
    this.isCalling = false;
    await Promise.all(this.loops);
  }

  /** Resolves when each caller has had a result of a call that began after now. */
  async untilServed(): Promise<void> {
    const sinceMs = performance.now();
    const isServed = async (): Promise<boolean> => this.callers.every(({ beganMs }) => beganMs > sinceMs);
    await untilTrue('a result of each caller', isServed, RECOVERY_MS_MAX);
  }

  /** Resolves when each live page shows a state that has held since now. */
  async untilCurrent(): Promise<void> {
    const now = { ms: performance.now(), states: {} };
    for (const page of this.pages) {
      const isCurrent = async (): Promise<boolean> =>
        page.answers.length > 0 && this.model.momentOf(page.answers, now) !== null;
      await untilTrue('a result', isCurrent, RECOVERY_MS_MAX).catch(() =>
        assert.fail(`${page.name} stays outdated: ${this.model.explain(page.answers, now)}`),
      );
    }
  }

  private add(readers: Reader[], name: string): Reader {
    readers.push({ name, moment: { ms: performance.now(), states: {} }, answers: [], beganMs: 0 });
    return readers.at(-1)!;
  }

  /** Returns a function that reads, thinks and reads again. Its views stay the same, but each run may choose other keys and bounds. */
  private drawFunction(thinkMsMax: number, onThinking: (change: number) => void): () => Promise<Answer[]> {
    const { simulation, client } = this;
    const all = Object.keys(this.model.histories);
    const owners = [simulation.pick(all), simulation.pick(all)];
    const choose = (): number => randomBelow(simulation.rng, 100);
    const isSteady = simulation.pick([true, false]);
    const drawReads = (): (() => Promise<Answer>)[] =>
      Array.from({ length: 1 + randomBelow(simulation.rng, 3) }, () => {
        const owner = simulation.pick(owners);
        const read = simulation.pick(readsFor(owner));
        const choice = choose();
        return () => answerTo(client, owner, read, isSteady ? choice : choose());
      });
    const first = drawReads();
    const later = drawReads();
    return async () => {
      const answers = await Promise.all(first.map((read) => read()));
      onThinking(1);
      if (thinkMsMax > 0) await pause(simulation.upTo(thinkMsMax));
      onThinking(-1);
      return [...answers, ...(await Promise.all(later.map((read) => read())))];
    };
  }

  private async call(caller: Reader, thinkMsMax: number): Promise<void> {
    const beganMs = performance.now();
    const wasExcused = this.areExcused;
    const read = this.drawFunction(thinkMsMax, (change) => (this.thinking += change));
    const noteLoss = (error: unknown): never => {
      if (isTidelineError(error, 'pin-lost')) this.count(`lost: ${error.message.replace(/view \S+/, 'a view')}`);
      throw error;
    };
    const answers = await this.client
      .atOneMoment(() => read().catch(noteLoss), { timeoutMs: CALL_TIMEOUT_MS })
      .catch((error: unknown) => {
        if (!isTidelineError(error) || !(wasExcused || this.areExcused)) throw error;
        if (!error.retriable && error.code !== 'pin-lost' && error.code !== 'view-halted') throw error;
        this.count(`calls that failed with ${error.code}`);
        return null;
      });
    if (answers === null) return;
    caller.moment = { ...caller.moment, ms: beganMs };
    caller.beganMs = beganMs;
    this.check(caller, answers);
    this.count('results of atOneMoment');
  }

  private follow(thinkMsMax: number): void {
    const page = this.add(this.pages, `live page ${this.pages.length}`);
    const read = this.drawFunction(thinkMsMax, () => undefined);
    // A live result must be plain data, so the answers' functions stay here. They are those of the last run that has returned.
    let answers: Answer[] = [];
    const run = async (): Promise<unknown> => (answers = await read()).map(({ value, choice }) => ({ value, choice }));
    this.client.live(run).subscribe({
      next: () => {
        this.check(page, answers);
        this.count('results of live');
      },
      error: (error: unknown) => this.simulation.fail(error),
    });
  }

  private check(reader: Reader, answers: readonly Answer[]): void {
    const { model, simulation } = this;
    const moment = model.momentOf(answers, reader.moment);
    if (moment === null) return simulation.fail(new Error(`${reader.name}: ${model.explain(answers, reader.moment)}`));
    reader.moment = moment;
    reader.answers = answers;
  }
}
