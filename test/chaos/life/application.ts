import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { toTidelineError, type Rng } from '#kernel';
import { ReadFailures } from '../../support/read-failures.js';
import { BUSY_MACHINE, announcementOf } from './announced-errors.js';
import type { Journal } from './journal.js';
import type { Event, Model } from './model.js';
import type { LifeNode } from './nodes.js';
import type { Release } from './part.js';
import { Reading } from './reading.js';
import type { Site } from './site.js';

/** A call that takes longer is mentioned. It fails at the client's timeout of ten seconds. */
const SLOW_MS = 3_000;

interface Surroundings {
  readonly site: Site;
  /** The nodes whose addresses the application is started with. */
  readonly nodes: readonly LifeNode[];
  readonly model: Model;
  readonly journal: Journal;
  readonly rng: Rng;
  /** Returns the releases that may serve: one, or during a deploy the old one and the new one. */
  readonly releases: () => readonly Release[];
}

/** What a write needs to take effect once, although it is sent again. */
interface Attempt {
  readonly idempotencyKey: string;
  readonly isRepeated: boolean;
}

/** Runs the parts on one client with default options, and judges every error that they get. */
export class Application implements Surroundings {
  readonly site: Site;
  readonly nodes: readonly LifeNode[];
  readonly model: Model;
  readonly journal: Journal;
  readonly rng: Rng;
  readonly releases: () => readonly Release[];
  /** What the tails and groups have got, by the reader's name. */
  readonly readings = new Map<string, Reading>();
  readonly readFailures: ReadFailures = new ReadFailures(() => this.problems());
  private readonly closing = new AbortController();
  readonly signal = this.closing.signal;
  private readonly following: Promise<unknown>;
  private writing: Promise<unknown> | null = null;
  private isWriting = false;

  private constructor(
    readonly client: TidelineClient,
    { site, nodes, model, journal, rng, releases }: Surroundings,
  ) {
    this.site = site;
    this.nodes = nodes;
    this.model = model;
    this.journal = journal;
    this.rng = rng;
    this.releases = releases;
    this.following = this.runParts('follow');
  }

  /** Starts the followers. */
  static async start(surroundings: Surroundings): Promise<Application> {
    const addresses = surroundings.nodes.map((node) => node.nativeAddress);
    const client = await TidelineClient.connect({ addresses, ...surroundings.site.logins?.application });
    return new Application(client, surroundings);
  }

  startWriting(): void {
    this.isWriting = true;
    this.writing = this.runParts('write');
  }

  async stopWriting(): Promise<void> {
    this.isWriting = false;
    await this.writing;
  }

  async close(): Promise<void> {
    await this.stopWriting();
    this.closing.abort();
    await this.following;
    await this.client.close();
  }

  private runParts(role: 'write' | 'follow'): Promise<unknown> {
    const ended = (error: Error): void => this.journal.problem(`a part has ended: ${error.stack}`);
    return Promise.all(this.site.parts.map(async (part) => part[role]?.(this).catch(ended)));
  }

  private async problems(): Promise<Cluster['problems']> {
    return (await Promise.any(this.nodes.map((node) => node.call<Cluster>('/v1/cluster')))).problems;
  }

  /* ---- for the parts ---- */

  async nextTurn(): Promise<boolean> {
    await pause(this.site.turnMs());
    return this.isWriting;
  }

  newKey(kind: string): string {
    return `${kind}-${randomUUID().slice(-12)}`;
  }

  /** Makes a call, judges its error, and rejects with it. The name begins with `write` or `read`. */
  async report<T>(name: string, call: () => Promise<T>): Promise<T> {
    const { journal } = this;
    const [choreAtStart, beganMs] = [journal.chore, performance.now()];
    const [, view] = /^read of (\S+)$/.exec(name) ?? [];
    try {
      const result = await call();
      if (view !== undefined) this.readFailures.answered(view);
      journal.count('calls', name);
      const tookMs = performance.now() - beganMs;
      if (tookMs > SLOW_MS) journal.say(`  a ${name} took ${(tookMs / 1000).toFixed(1)} s`);
      return result;
    } catch (error) {
      const { code, outcome, message } = toTidelineError(error);
      const manual = announcementOf(error, name, [
        choreAtStart,
        journal.chore,
        ...(this.site.isBusy ? [BUSY_MACHINE] : []),
      ]);
      if (manual === null) journal.problem(`a ${name} fails with ${code} (${outcome}): ${message}`);
      else journal.count('errors', `${code} (${manual})`);
      if (view !== undefined)
        await this.readFailures.failed(view, beganMs, message).catch((found: Error) => journal.problem(found.message));
      throw error;
    }
  }

  /** Like `report`, but resolves with null after an error. */
  call<T>(name: string, call: () => Promise<T>): Promise<T | null> {
    return this.report(name, call).catch(() => null);
  }

  /** Sends the next event of a key, which the model keeps unless that is rejected. Resolves with null after a rejection. */
  write<T>(topic: string, key: string, event: Event, send: (attempt: Attempt) => Promise<T>): Promise<T | null> {
    return this.model.write(topic, key, [event], () => this.untilKnown(`write to ${topic}`, send)).catch(() => null);
  }

  /** Repeats a write whose outcome is unknown until it succeeds, as docs/limits.md#memory-of-views says. */
  private async untilKnown<T>(name: string, send: (attempt: Attempt) => Promise<T>): Promise<T> {
    const idempotencyKey = randomUUID();
    for (let isRepeated = false; ; isRepeated = true) {
      try {
        return await this.report(name, () => send({ idempotencyKey, isRepeated }));
      } catch (error) {
        if (!isRepeated && toTidelineError(error).outcome === 'rejected') throw error;
        if (!isRepeated) this.journal.say(`  a ${name} has an unknown outcome, and is repeated`);
        if (!(await this.nextTurn())) throw error;
      }
    }
  }

  /** Checks that a default read of the entry has these fields. */
  async expect(view: string, key: string, fields: object): Promise<void> {
    await this.call(`read of ${view}`, async () => {
      const found = await this.client.view<object>(view).get(key);
      if (!isDeepStrictEqual(found, { ...found, ...fields }))
        this.journal.problem(`${view} has ${JSON.stringify(found)} under ${key}, and not ${JSON.stringify(fields)}`);
    });
  }

  /** Registers a reader that must get every event of the topic, in the order of its key. A group may get some again. */
  reading(name: string, topic: string, { isGroup = false } = {}): Reading {
    const reading = new Reading(this.model, topic, isGroup ? name : null);
    this.readings.set(name, reading);
    return reading;
  }

  /** Follows a topic, which must deliver its own events, or those of another topic, once and in order. */
  async tail(topic: string, { eventsOf = topic } = {}): Promise<void> {
    const reading = this.reading(`the tail of ${topic}`, eventsOf);
    for await (const record of this.client.tail(topic, { from: 'earliest', signal: this.signal })) reading.note(record);
  }
}
