import { AsyncLocalStorage } from 'node:async_hooks';
import { TidelineError, isTidelineError } from '#kernel';
import { otherKeysOf } from '#maps';
import { endsLiveQuery } from '#views';
import type { ReadOptions } from '../client-requests.js';
import { checkedFind } from '../finds.js';
import { keyBytes, type KeyInput } from '../values.js';
import type { ViewReader } from '../view-reader.js';
import { FoundRange, type Read, type Scope } from './read-index.js';
import type { Follower, SharedWatch, SharedWatches } from './shared-watches.js';

export type ViewReads = Pick<ViewReader, 'get' | 'scan' | 'find' | 'readCommand'>;

/** A live query, as its runs see it. */
export interface RunOwner extends Follower {
  /** The watches that the query has joined. */
  readonly watches: Set<SharedWatch>;
  readonly changed: () => void;
}

/** All clients share the storage, so that a function may read with several. */
const runs = new AsyncLocalStorage<LiveRun | undefined>();
let runningCount = 0;

const latin1Of = (key: KeyInput): string => Buffer.from(keyBytes(key)).toString('latin1');

/** Only a linearizable read is sure to see the changes that its watch has reported, and those from before the watch began. */
const latest = <Options extends ReadOptions>(options: Options): Options => ({
  ...options,
  consistency: 'linearizable',
});

/** Returns the run whose function the caller is part of. A timer or a socket may outlive the function that made it. */
export const currentRun = (): LiveRun | undefined => {
  const run = runs.getStore();
  return run?.isRunning ? run : undefined;
};

/** @throws TidelineError `bad-request` within the function of `live` */
export const refuseInLive = (what: string): void => {
  if (currentRun() === undefined) return;
  const rule = 'it runs again and again, and may only read entries of views';
  throw new TidelineError('bad-request', `the function of live cannot ${what}: ${rule}`);
};

/** One call of a live query's function, and what it has read. */
export class LiveRun {
  isRunning = false;
  /** Whether a read has failed for a reason that passes. The function's outcome then tells nothing, even if it has caught the error. */
  isSpoiled = false;
  private isDropped = false;
  readonly reads = new Map<SharedWatch, Read[]>();

  constructor(private readonly owner: RunOwner) {}

  async call<Result>(read: () => Result): Promise<Awaited<Result>> {
    this.isRunning = true;
    runningCount++;
    try {
      return await runs.run(this, read);
    } finally {
      this.isRunning = false;
      // Before Node 24, every promise of the process is slower while a storage is in use.
      if (--runningCount === 0) runs.disable();
    }
  }

  /** Stops following the reads. */
  drop(): void {
    this.isDropped = true;
    for (const [{ index }, reads] of this.reads) for (const read of reads) index.delete(read);
    this.reads.clear();
  }

  /** Returns a client's reads for this run. Their arguments are copied, since they are sent later. */
  readsOf(watches: SharedWatches): ViewReads {
    const follow = <Answer>(view: string, scope: Scope, ask: (reader: ViewReader) => Promise<Answer>) =>
      // Connections and timers that a read begins are shared with other callers.
      runs.run(undefined, () => this.follow(watches, view, scope, ask));
    return {
      get: async (view, key, options) => {
        const [copy, given] = [Buffer.from(keyBytes(key)), latest(options)];
        return follow(view, { keys: [latin1Of(copy)] }, (reader) => reader.get(view, copy, given));
      },
      readCommand: async (view, command, options) => {
        const keys = [command.key, ...otherKeysOf(command.name, command.args)].map(latin1Of);
        const given = latest(options);
        return follow(view, { keys }, (reader) => reader.readCommand(view, command, given));
      },
      scan: async (view, options) => {
        const given = latest(options);
        return follow(view, { prefix: latin1Of(given.prefix ?? '') }, (reader) => reader.scan(view, given));
      },
      find: async (view, options) => {
        const request = checkedFind(options);
        const range = new FoundRange(request);
        const given = { ...latest(options), ...(request.query as object) };
        const found = await follow(view, range, (reader) => reader.find(view, given));
        const last = checkedFind({ ...given, cursor: found.cursor }).after;
        const keys = found.entries.map(({ key }) => latin1Of(key));
        if (range.answered(keys, last && latin1Of(last)) && !this.isDropped) this.owner.changed();
        return found;
      },
    };
  }

  /** Opens the watch and notes the read before it reads, so that no change falls between them. */
  private async follow<Answer>(
    watches: SharedWatches,
    view: string,
    scope: Scope,
    ask: (reader: ViewReader) => Promise<Answer>,
  ): Promise<Answer> {
    const { owner } = this;
    const fields = scope instanceof FoundRange ? scope.fields : [];
    while (!this.isDropped) {
      const watch = watches.of(view, fields);
      watch.join(owner);
      owner.watches.add(watch);
      if (watch.opening !== null) {
        await watch.opening;
        continue;
      }
      // Without its fields, a query depends on the whole view.
      const read = { scope: watch.names(fields) ? scope : { prefix: '' }, changed: owner.changed };
      const reads = this.reads.get(watch) ?? [];
      reads.push(read);
      this.reads.set(watch, reads);
      watch.index.add(read);
      try {
        return await ask(watch.reader);
      } catch (error) {
        this.isSpoiled ||= isTidelineError(error) && error.retriable && !endsLiveQuery(error);
        // A refused query has no page, and any of its matches may change the refusal.
        if (scope instanceof FoundRange && scope.answered([], null)) owner.changed();
        throw error;
      }
    }
    return ask(watches.parts.reader);
  }
}
