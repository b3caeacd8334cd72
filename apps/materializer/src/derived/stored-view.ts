import { createHash } from 'node:crypto';
import { toTidelineError } from '#kernel';
import { FrozenState } from '#maps';
import { chainOf, codeKeyOf, type CodeVariables, type Dataflow, type Work } from '#views';
import type { PartitionHost } from '../partition/hosted-partition.js';
import {
  CACHE_IS_OFF,
  isWorthResuming,
  storedKeyOf,
  type CacheKey,
  type ViewCache,
} from '../partition/starting/view-cache.js';
import { fileOfView, type CacheHead, type SourcePosition } from '../snapshots/cache-folder.js';
import { SnapshotPace } from '../snapshots/snapshot-pace.js';
import { InPlaceReader } from './in-place-reader.js';
import type { SourceReader } from './source-reader.js';

/** After a round of snapshots, a view is written again if its sources have had one record for this many rows. */
const ROWS_PER_DUE_RECORD = 64;
/** Such writes keep to this rate, which takes about a fiftieth of a core however short the interval of snapshots is. */
const REWRITTEN_BYTES_PER_MS = 2048;

/** A view is written when it has become live, after a round of snapshots or those of a retention, and at a stop. */
export type Occasion = 'start' | 'round' | 'retention' | 'stop';

/** The part of a RunningView that its file works with. */
export interface StorableView {
  /** Stands for the view's plan, layout and topics. */
  readonly id: string;
  readonly dataflow: Dataflow;
  readonly feeds: readonly SourceReader[];
  readonly isClosed: boolean;
  progressMs: number;
  wake(): void;
}

/** Returns the key of the view's file, or why the view cannot have one. */
const keyOf = ({ id, dataflow: { plan, layout }, feeds }: StorableView, cache: ViewCache): CacheKey | string => {
  if (layout.isImpure === true) return 'one of its functions is not pure';
  if (feeds.some(({ isExternal }) => isExternal)) return 'it reads a topic of another Kafka';
  if (plan.sources.some(({ partials }) => partials !== null)) return 'it aggregates events';
  if (!feeds.every((feed) => feed instanceof InPlaceReader))
    return 'a source is a stream, is partly on other nodes, or has keys outside their partitions';
  const parts: Record<string, string> = {};
  const variables: CodeVariables[] = [];
  // The key of an exported view also covers the views that its chain refers to as objects.
  const covered = new Set(plan.parts.flatMap((part) => (codeKeyOf(part.step) === null ? [] : [...chainOf(part)])));
  for (const { step, name } of plan.parts) {
    const code = codeKeyOf(step);
    if (!covered.has(step)) return `no file of --views exports view ${name}`;
    if (code !== null && 'whyNone' in code) return code.whyNone;
    if (code?.variables !== undefined) variables.push(code.variables);
    for (const [part, hash] of Object.entries(code?.parts ?? {}))
      parts[step === plan.definition.step ? part : `in view ${name}, which it reads, ${part}`] = hash;
  }
  return cache.keyOf(
    { ...parts, 'a source, or its partitions,': createHash('sha256').update(id).digest('hex') },
    variables,
  );
};

/**
 * The cache file of one running view. A view computes a row's former results again from its sources, so its state fits only the offsets
 * that it has applied. Any earlier snapshot of a source, and the log, lead there:
 *
 *     snapshot ── replay without the view ──► stored offset ── replay with the view ──►
 *
 * Each reader attaches when its source stands at that offset, and collects the changes while the file is read. So a kill needs no special
 * case. The view is frozen directly after a publication, and thereby divides no transaction.
 */
export class StoredView {
  /** The end of "it is built, because …"; null if the view is resumed from its file, or is about to be. */
  whyBuilt: string | null;
  /** Set if the resume has failed. The view is then useless, and its successor is built for this reason. */
  failure: string | null = null;
  /** The file that is being resumed; null if there is none, or once the view applies changes. */
  private resuming: { readonly head: CacheHead; isRead: boolean } | null = null;
  private readonly name: string;
  /** Null if the view is never stored. */
  private readonly storing: { readonly cache: ViewCache; readonly key: CacheKey } | null = null;
  /** The head of the file that the view has begun with. */
  private readonly resumed: CacheHead | undefined;
  private isWanted = false;
  /** The monotonic time from which a further write keeps to REWRITTEN_BYTES_PER_MS. */
  private restedAtMs = -Infinity;
  /** The state that is being frozen or written. */
  private frozen: FrozenState | null = null;

  /** It must be made before the view's feeds are read. With `whyBuilt`, a file that has loaded is not trusted, and is removed. */
  constructor(
    private readonly view: StorableView,
    private readonly host: PartitionHost,
    whyBuilt: string | null,
  ) {
    const { cache } = host;
    const key = cache === null ? CACHE_IS_OFF : keyOf(view, cache);
    this.name = fileOfView(view.dataflow.plan.definition.id);
    if (typeof key !== 'string') this.storing = { cache: cache!, key };
    const isDistrusted = whyBuilt !== null && cache?.folder.headOf(this.name) !== null;
    if (isDistrusted || typeof key === 'string') cache?.folder.remove(this.name);
    const head = whyBuilt ?? (typeof key === 'string' ? key : cache!.find(this.name, key));
    this.whyBuilt = typeof head === 'string' ? head : null;
    this.resumed = typeof head === 'string' ? undefined : head;
    if (typeof head !== 'string') void this.read(head, cache!);
  }

  get readers(): readonly InPlaceReader[] {
    return this.storing === null ? [] : (this.view.feeds as readonly InPlaceReader[]);
  }

  /* ---- resuming ---- */

  /** Never rejects. */
  private async read(head: CacheHead, cache: ViewCache): Promise<void> {
    const { view, host } = this;
    const resuming = (this.resuming = { head, isRead: false as boolean });
    // Loading a source makes V8 collect its whole heap several times, which costs less while the heap lacks the view's groups.
    await Promise.all(this.readers.map((reader, i) => reader.resumeAt(head.positions[i], head.rows, cache)));
    const goesOn = (): boolean => {
      view.progressMs = host.clock.monotonicMs();
      host.memory.check();
      return !view.isClosed;
    };
    if (!goesOn()) return;
    const loading = view.dataflow.restore({ isSameRelease: head.release === cache.release });
    const failure = await cache.folder.read(this.name, loading, { goesOn });
    this.failure ??= failure;
    resuming.isRead = true;
    if (!view.isClosed) view.wake();
  }

  get isResuming(): boolean {
    return this.resuming !== null;
  }

  /** Ends the resume if the file is read and all sources have reached their offsets, or sets `failure`. */
  *resume(): Work {
    const { readers } = this;
    const { head, isRead } = this.resuming!;
    const behind = readers.map(({ commitOffset }, i) =>
      commitOffset === 0 ? 0 : commitOffset - head.positions[i].offset,
    );
    const records = behind.reduce((sum, count) => sum + count, 0);
    if (behind.some((count) => count < 0)) this.failure ??= 'the log of a source ends before the offset of its file';
    else if (!isWorthResuming(records, head.rows))
      this.failure ??= `its file lacks ${records} records, which would take longer to apply`;
    const waiting = readers.filter((reader) => !reader.hasResumed());
    if (!isRead || waiting.length > 0 || this.failure !== null) return;
    const difference = 'its code gives a row another result than its file has';
    try {
      if (!(yield* this.view.dataflow.probe())) this.failure = difference;
    } catch (error) {
      // A failed allocation throws a RangeError, and says nothing about the file.
      this.failure = error instanceof RangeError ? `its file cannot be checked: ${error.message}` : difference;
      if (error instanceof RangeError) this.storing!.cache.folder.passOver(this.name, this.failure);
    }
    if (this.failure === null) this.resuming = null;
  }

  /* ---- writing ---- */

  /** Whether the view's file should be replaced. */
  isDue(occasion: Occasion): boolean {
    const hasRested = this.host.clock.monotonicMs() >= this.restedAtMs;
    // A small source with a short retention gets a snapshot every few seconds, however large the view is.
    if (occasion === 'retention' && !hasRested) return false;
    const head = this.storing?.cache.folder.headOf(this.name) ?? null;
    if (head === null) return this.storing !== null;
    let records = 0;
    for (const [i, { hosted }] of this.readers.entries()) {
      const { offset } = head.positions[i];
      // The next snapshot would replace the last one that leads to the file.
      if (this.isPassed(head.positions[i])) return true;
      if (hosted!.backlog.recordsOffset > offset) records += hosted!.view.offset - offset;
    }
    if (records === 0 || occasion === 'start') return false;
    return occasion === 'stop' || (hasRested && records * ROWS_PER_DUE_RECORD >= head.rows);
  }

  private isPassed(position: SourcePosition): boolean {
    return this.storing!.cache.folder.newestSnapshotOf(position) > position.offset;
  }

  /** Has the view written after one of its next publications. */
  want(isWanted = true): void {
    this.isWanted = isWanted && this.storing?.cache.takesWrites === true;
    for (const reader of this.readers) reader.notesPositions = this.isWanted;
    if (this.isWanted) this.view.wake();
  }

  get isWaiting(): boolean {
    return this.isWanted;
  }

  /** Must directly follow a whole publication. It pauses the view's work while it copies the groups, and writes them afterwards. */
  *freezeIfWanted(): Work {
    if (!this.isWanted || this.storing!.cache.isWritingView) return;
    const { view, readers, name } = this;
    const { cache, key } = this.storing!;
    const positions = readers.flatMap((reader) => reader.position ?? []);
    if (positions.length < readers.length || !cache.folder.hasSnapshotsFor(name, { positions })) return;
    if (positions.some((position) => this.isPassed(position))) return;
    const { dataflow } = view;
    const rows = readers.reduce((sum, { hosted }) => sum + hosted!.view.entries, 0);
    const maps = [...dataflow.result.partitions.values()];
    const bytes = maps.reduce((sum, { map }) => sum + map.bytes, dataflow.bufferBytes);
    const subject = { view: dataflow.plan.definition.name, part: 'view' } as const;
    const state = (this.frozen = new FrozenState());
    this.want(false);
    this.restedAtMs = this.host.clock.monotonicMs() + bytes / REWRITTEN_BYTES_PER_MS;
    cache.isWritingView = true;
    try {
      yield* dataflow.freeze(state);
    } catch (error) {
      cache.refuse(subject, toTidelineError(error).message);
      return this.endWrite();
    }
    cache.hold(state);
    const applied = (): number => readers.reduce((sum, { input }) => sum + input.offset, 0);
    const pace = new SnapshotPace({ ...this.host, applied, hurries: () => cache.isStopping });
    const head = { ...storedKeyOf(key, this.resumed), positions, rows, bytes };
    this.frozen = null;
    void cache.write({ name, subject, head, state, pace, isWanted: () => !view.isClosed }).then(() => this.endWrite());
  }

  private endWrite(): void {
    const { cache } = this.storing!;
    this.frozen?.release();
    this.frozen = null;
    cache.isWritingView = false;
    cache.viewWritten.next();
  }

  /** Removes the file of a view that has failed, has moved, or was replaced. */
  discard(): void {
    this.storing?.cache.folder.remove(this.name);
  }

  close(): void {
    this.isWanted = false;
    if (this.frozen !== null) this.endWrite();
  }
}
