import { THIS_PROGRAM, TidelineError, asOffset, type Clock, type Scheduler } from '#kernel';
import { Apply, View, type ProjectionDescription, type ViewDeclaration, type ViewEvent } from '#views';
import { encodeBatch, type RecordInput } from '#wire';
import { NEVER } from 'rxjs';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import { MemoryCommandLog, VirtualTime, type MemoryTopic } from '../../../../libs/command-log/src/testing/index.js';
import { cleanups } from '../../../../libs/kernel/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';

export interface Count {
  readonly count: number;
  readonly last: string;
}

@View<Count>({ topic: 'events', name: 'counts', version: 1, indexes: { last: ({ last }) => last } })
export class Counts {
  @Apply('bad')
  bad(): never {
    throw new Error('not this one');
  }
  @Apply()
  any(state: Count | null, { bytes }: ViewEvent): Count {
    return { count: (state?.count ?? 0) + 1, last: String(bytes) };
  }
}

@View<Count>({ topic: 'events', name: 'counts', version: 2, indexes: { last: ({ last }) => last } })
export class CountsByTen extends Counts {
  @Apply()
  override any(state: Count | null, event: ViewEvent): Count {
    const { count, last } = super.any(state, event);
    return { count: count + 9, last };
  }
}

@View<Count>({ topic: 'events', name: 'leases', version: 1, ttlMs: 1000, archive: true })
export class Leases extends Counts {
  @Apply()
  override any(state: Count | null, event: ViewEvent): Count {
    return super.any(state, event);
  }
}

@View<Count>({ topic: 'events', name: 'leases', version: 2, ttlMs: 1000, archive: true })
export class LaterLeases extends Leases {
  @Apply()
  override any(state: Count | null, event: ViewEvent): Count {
    return super.any(state, event);
  }
}

/** Hosts of projections over one log, in virtual time. They are closed after the test. */
export class World {
  readonly time = new VirtualTime();
  readonly log: MemoryCommandLog;
  readonly reports: string[] = [];
  readonly fileSystem = new MemoryFileSystem(this.time);
  readonly archive = new InMemoryArchive(this.time);
  /** The level of the cluster, as its hosts see it. */
  level = THIS_PROGRAM.level;
  /** The `--memory` of the hosts that are made from now on. */
  memoryBytes = Infinity;
  /** The `--memory-max` of all hosts. */
  readonly memoryMax = { bytes: Infinity, say: (line: string): void => void this.reports.push(line) };

  constructor(topics: readonly MemoryTopic[] = [{ name: 'events', partitions: 2 }]) {
    this.log = new MemoryCommandLog({ topics, clock: this.time, scheduler: this.time });
    cleanups.push(() => this.log.close());
  }

  host(projections: readonly ViewDeclaration[], clock: Clock = this.time, scheduler: Scheduler = this.time): ViewHost {
    const store = new SnapshotStore({
      fileSystem: this.fileSystem,
      directory: '/snapshots',
      host: 'here',
      kept: 2,
      clock: this.time,
      scheduler: this.time,
      report: (message) => this.reports.push(message),
    });
    const host = new ViewHost({
      log: this.log,
      bookmarks: this.log,
      cluster: { changes: NEVER, describe: () => ({ ...this.log.describe(), level: this.level }) },
      archive: this.archive,
      memoryBytes: this.memoryBytes,
      memoryMax: this.memoryMax,
      snapshots: { store, intervalMs: 1_000_000 },
      clock,
      scheduler,
      projections,
    });
    cleanups.push(() => host.close());
    return host;
  }

  append(partition: number, ...records: RecordInput[]): Promise<{ lastOffset: number }> {
    const batch = encodeBatch(records, { createTime: 1 });
    return this.time.until(this.log.append({ topic: 'events', partition }, batch));
  }

  /** Reads a state, which covers all that is committed when `linearizable`. */
  async get(host: ViewHost, key: string, linearizable = true, view = 'counts'): Promise<unknown> {
    const barrier = await this.time.until(this.log.barrier({ topic: 'events', partition: 0 }));
    const at = linearizable ? barrier : { offset: asOffset(0), time: null };
    const read = host.reader.get({ view, partition: 0, key: Buffer.from(key), at, timeoutMs: 5000 });
    const { entry } = await this.time.until(read);
    return entry === null ? null : JSON.parse(entry.value.toString());
  }

  /** Reads like `get`, and also finds an expired state. */
  async getOrRemoved(host: ViewHost, key: string, linearizable = true): Promise<unknown> {
    const barrier = await this.time.until(this.log.barrier({ topic: 'events', partition: 0 }));
    const at = linearizable ? barrier : { offset: asOffset(0), time: null };
    const request = { view: 'leases', partition: 0, key: Buffer.from(key), at, timeoutMs: 5000 };
    const { entry, removed } = await this.time.until(host.reader.getOrRemoved(request));
    const { value } = entry ?? removed ?? { value: Buffer.from('null') };
    return { state: JSON.parse(value.toString()) as unknown, archived: removed && removed.archivedAt !== null };
  }

  async described(host: ViewHost): Promise<ProjectionDescription> {
    return (await host.reader.projections())[0];
  }
}

export const event = (key: string, value: string, type?: string): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from(value),
  ...(type !== undefined && { type }),
});

export const errorOf = (promise: Promise<unknown>): Promise<TidelineError> =>
  promise.then(
    () => {
      throw new Error('expected an error');
    },
    (error: unknown) => error as TidelineError,
  );
