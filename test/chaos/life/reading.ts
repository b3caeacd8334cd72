import { isDeepStrictEqual } from 'node:util';
import type { Findings } from '../final-checks.js';
import type { Counts, Event, Model } from './model.js';

/** A reader that is stuck may get going at the next restart of a node, so its delay counts even if it catches up. */
const DELAY_MS_MAX = 90_000;

export interface ReadRecord {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  /** Milliseconds since the epoch. */
  readonly timestamp: number | string;
}

/** Compares the records that one reader gets with the events of a topic. */
export class Reading {
  /** The longest time that a record took to reach the reader. */
  delayMs = 0;
  private beganMs = Date.now();
  private readonly wrong: string[] = [];
  private readonly progress: Counts;

  /** A group goes on from its progress in the model, and may get a record again. */
  constructor(
    private readonly model: Model,
    private readonly topic: string,
    private readonly group: string | null = null,
  ) {
    this.progress = group === null ? new Map() : model.progressOf(group);
  }

  /** The time until now no longer counts as a delay, because the cluster has not run in it. */
  beginAnew(): void {
    this.beganMs = Date.now();
  }

  /** Returns how many events of the key the reader has got. */
  countOf(key: string): number {
    return this.progress.get(key) ?? 0;
  }

  note(record: ReadRecord): void {
    const [key, text] = [String(record.key), String(record.value)];
    const event = JSON.parse(text) as Event;
    const count = this.countOf(key);
    if (!isDeepStrictEqual(event, this.model.eventsOf(this.topic, key)[event.n - 1]))
      this.wrong.push(`${key} has ${text}, which was never accepted`);
    else if (event.n > count + 1 || (event.n <= count && this.group === null))
      this.wrong.push(`event ${event.n} of ${key} came after event ${count}`);
    if (event.n <= count) return;
    this.progress.set(key, event.n);
    this.delayMs = Math.max(this.delayMs, Date.now() - Math.max(this.beganMs, Number(record.timestamp)));
  }

  get findings(): Findings {
    const missing = [...this.model.keysOf(this.topic)]
      .filter(([key, events]) => this.countOf(key) < events.length)
      .map(([key, events]) => `${key} has ${this.countOf(key)} of ${events.length} events`);
    return [...this.wrong, ...missing, ...(this.delayMs > DELAY_MS_MAX ? [`a record took ${this.delayMs} ms`] : [])];
  }
}
