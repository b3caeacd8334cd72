import { TidelineError, disclosedError, toTidelineError, type ErrorCode } from '#kernel';
import { LINEARIZABLE, isScattered, partitionsOf, type ReadableView } from '#view-reads';
import { isFieldName, type WatchChunk } from '#views';
import { CHANGE_FIELDS_MAX, bytesOfChange, type FlushRequest, type Flushed, type RowChangesItem } from '#wire';
import { Observable, Subscription, catchError, concatWith, defer, repeat, throwError } from 'rxjs';
import type { User } from '../../access/user.js';
import { heldIn } from '../memory/held-chunks.js';
import { ReaderStream } from './reader-stream.js';
import type { WatchParts } from './watch-stream.js';

export interface ChangeRequest {
  readonly view: string;
  readonly fields: readonly string[];
  /** The name by which the client flushes the stream. Clients before 0.6.0 give none. */
  readonly streamId?: string;
}

/** The open streams of a gateway that can be flushed. */
export class FlushableStreams {
  readonly byName = new Map<string, ChangeStream>();

  /** @throws (rejects) TidelineError `not-ready` if the stream has ended · the errors of a read */
  async flush(user: User, { streamId, number }: FlushRequest): Promise<void> {
    user.enter();
    const stream = this.byName.get(nameOf(user, streamId));
    if (stream === undefined) throw restart('the stream has ended');
    await stream.flush(number);
  }
}

/** Each user has their own ids, so that nobody flushes the stream of another. */
const nameOf = (user: User, streamId: string): string => `${streamId} ${user.name}`;

const STREAM_ID = /^[\w-]{1,64}$/;

/** The interval at which the followed hosts must show that they keep up with the log. */
const CHECK_INTERVAL_MS = 2_000;
const NO_PREFIX = Buffer.alloc(0);

/**
 * The failures of one partition after which the reader begins again. Only the directory tells whether a view is gone. The message of
 * `too-slow` is dropped too, since it counts keys that the user may not read.
 */
const RESTARTING: readonly ErrorCode[] = [
  'repartitioned',
  'unknown-partition',
  'unknown-view',
  'unknown-topic',
  'too-slow',
];

const restart = (why: string): TidelineError => new TidelineError('not-ready', `${why}; watch again`);

const restarting = (thrown: unknown): TidelineError => {
  const error = toTidelineError(thrown);
  return RESTARTING.includes(error.code) ? restart(`a partition's watch has ended with ${error.code}`) : error;
};

const bytesOfChunk = ({ changes = [] }: WatchChunk): number =>
  changes.reduce((sum, change) => sum + bytesOfChange(change), 0);

/**
 * Streams the changes of the rows that a user may read, for a client's live queries. The first item comes when all partitions are followed.
 * A later linearizable read at this gateway sees every change that the stream lacks. The stream fails rather than miss a change.
 *
 * Silence does not prove that nothing has changed, since a change may be on its way. So the client can flush the stream: each host waits
 * for a barrier, and then sends `flushed` behind its changes. The client gets one `flushed` when all partitions have sent theirs.
 */
export class ChangeStream extends ReaderStream<WatchChunk, RowChangesItem> {
  private readonly unopened = new Set<number>();
  /** The partitions that have ended the present flush. The client asks for one at a time. */
  private readonly flushes = new Map<number, Flushed>();
  private readonly name: string | undefined;
  private readable!: ReadableView;

  private constructor(
    protected override readonly parts: WatchParts,
    private readonly user: User,
    private readonly request: ChangeRequest,
  ) {
    super(parts);
    this.name = request.streamId && nameOf(user, request.streamId);
  }

  /** @throws (rejects) TidelineError `forbidden` · `unknown-view` · `overloaded` · `bad-request` */
  static async start(
    parts: WatchParts,
    user: User,
    request: ChangeRequest,
    flushable: FlushableStreams,
  ): Promise<ChangeStream> {
    if (request.fields.length > CHANGE_FIELDS_MAX || !request.fields.every(isFieldName))
      throw new TidelineError('bad-request', `fields has at most ${CHANGE_FIELDS_MAX} names of fields`);
    if (request.streamId !== undefined && !STREAM_ID.test(request.streamId))
      throw new TidelineError('bad-request', 'streamId has 1 to 64 letters, digits and hyphens');
    const stream = new ChangeStream(parts, user, request);
    stream.open('watches', user, () => user.allowSome('read', request.view));
    try {
      stream.endWithRights();
      stream.readable = await parts.topics.current(request.view);
      // The check also finds hosts that can answer, and fails as a read would if there is none.
      await stream.check().catch((thrown: unknown) => Promise.reject(restarting(thrown)));
      stream.subscribe();
      stream.listIn(flushable);
    } catch (error) {
      stream.end(null);
      throw disclosedError(error, user.mayRead);
    }
    return stream;
  }

  /** Resolves when all hosts have begun the flush. */
  flush(number: number): Promise<void> {
    return this.check({ streamId: this.name!, number });
  }

  private listIn({ byName }: FlushableStreams): void {
    const { name } = this;
    if (name === undefined) return;
    byName.set(name, this);
    this.whileOpen(new Subscription(() => void byName.delete(name)));
  }

  /** Other rights may give any read another answer. */
  private endWithRights(): void {
    let checks = 0;
    const check = (): void => {
      if (checks++ > 0) throw restart('the rights of the user have changed');
    };
    this.whileOpen(new Subscription(this.user.whileAllowed(check, (error) => this.end(error))));
  }

  private subscribe(): void {
    const { view, topic } = this.readable;
    const { views, memory, streams } = this.parts;
    this.whileOpen(new Subscription(streams.addFollower(view, 'live')));
    const asked = { view, partitions: topic.partitions, prefix: NO_PREFIX, current: false, streamId: this.name };
    for (const partition of partitionsOf(topic)) {
      this.unopened.add(partition);
      const chunks = views.watch({ ...asked, partition, fields: this.request.fields }).pipe(
        concatWith(throwError(() => restart('a host has stopped'))),
        catchError((thrown) => throwError(() => restarting(thrown))),
        heldIn(memory, bytesOfChunk),
      );
      this.follow(partition, chunks);
    }
    const checks = new Observable((subscriber) =>
      this.parts.time.scheduler.after(CHECK_INTERVAL_MS, () => subscriber.complete()),
    ).pipe(concatWith(defer(() => this.check())), repeat());
    this.whileOpen(checks.subscribe({ error: (thrown: unknown) => this.end(restarting(thrown)) }));
  }

  /** A host that is cut off from its log reports no changes. A read of no keys shows this, since reads go to the followed host. */
  private async check(flush?: FlushRequest): Promise<void> {
    const { view, topic } = this.readable;
    const { points, views, topics } = this.parts;
    const { topic: now } = await topics.readable(view);
    if (now.id !== topic.id || now.partitions !== topic.partitions || isScattered(now) !== isScattered(topic))
      throw restart(`view ${view} has changed`);
    const deadlineMs = points.deadlineMs(undefined);
    const reads = partitionsOf(now).map(async (partition) => {
      const at = await points.pointOfAll(now, partition, LINEARIZABLE, deadlineMs);
      await views.getMany({
        view,
        partition,
        at,
        keys: [],
        bytesMax: 0,
        timeoutMs: points.remainingMs(deadlineMs),
        ...(flush && { flush }),
      });
    });
    await Promise.all(reads);
  }

  protected override bytesOf(chunk: WatchChunk): number {
    return bytesOfChunk(chunk);
  }

  protected override *itemsOf(partition: number, { changes = [], flushed }: WatchChunk): Generator<RowChangesItem> {
    const { user, unopened } = this;
    const { view } = this.request;
    const end = flushed && this.flushedWith(partition, flushed);
    if (unopened.size > 0) {
      unopened.delete(partition);
      if (unopened.size === 0) yield { changes: [], ...end };
      return;
    }
    const shown = user.may('read', view) ? changes : changes.filter(({ key }) => user.mayReadKey(view, key));
    // The key of a scattered topic may have its former row in another partition.
    const told = isScattered(this.readable.topic) ? shown.map((change) => ({ ...change, before: '' })) : shown;
    if (told.length > 0 || end) yield { changes: told, ...end };
  }

  /** Notes that a partition has ended the flush. Returns the end of the whole flush if that partition was the last. */
  private flushedWith(partition: number, flushed: Flushed): { readonly flushed: Flushed } | undefined {
    const { flushes } = this;
    if (flushes.set(partition, flushed).size < this.readable.topic.partitions) return undefined;
    const hasExpiredRows = [...flushes.values()].some((each) => each.hasExpiredRows);
    flushes.clear();
    return { flushed: { hasExpiredRows } };
  }
}
