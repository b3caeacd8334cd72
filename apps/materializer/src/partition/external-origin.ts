import {
  UNCHANGED_HEADER,
  completedRow,
  type CommandLog,
  type ExternalFinding,
  type TailChunk,
  type Target,
} from '#command-log';
import { toTidelineError, type LogTime, type Offset, type ClusterProblem } from '#kernel';
import type { MapView, ExternalRecords } from '#maps';
import { batchFirstOffset, batchTerm, forEachBatch, type RecordCursor } from '#wire';
import { Subject, tap, type Observable } from 'rxjs';

/**
 * A snapshot of an external topic's view has these notes, in JSON:
 *
 *     shared            Origin
 *     shared-deleted-N  [key in latin1, log time] of up to DELETIONS_PER_NOTE deletions
 */
interface Origin {
  /** The term of the last applied batch; 0: it is not known. */
  readonly term: number;
  readonly partitions: number;
  /** The retention that the entries' expiry was computed with. */
  readonly ttlMs: number | null;
  readonly findings: readonly ExternalFinding[];
  /** Absent before 0.5.0. */
  readonly flaws?: readonly Flaw[];
}
/** A projection's states may be wrong if events were compacted or trimmed before it read them, or one key has events in two partitions. */
export type Flaw = 'compacted' | 'trimmed' | 'moved-keys';
const ORIGIN_NOTE = 'shared';
const DELETED_NOTE = 'shared-deleted-';
const DELETIONS_PER_NOTE = 500;
/** Limit on the deletions that a partition remembers. Beyond it, a key that had moved may show its older value. */
const DELETIONS_MAX = 2_000_000;

const originOf = ({ notes }: Pick<MapView, 'notes'>): Origin | null =>
  JSON.parse(notes.get(ORIGIN_NOTE)?.toString() ?? 'null') as Origin | null;

export const flawsOf = (snapshot: MapView): readonly Flaw[] => originOf(snapshot)?.flaws ?? [];

/** Since 0.5.0, a projection has a snapshot of every partition that has had a record. */
export const isSince050 = (snapshot: Pick<MapView, 'notes'>): boolean => originOf(snapshot)?.flaws !== undefined;

/** Gives an empty view of a topic with this many partitions the flaw `trimmed`. */
export const noteTrimmed = ({ notes, defaultTtlMs: ttlMs }: MapView, partitions: number): void => {
  const origin: Origin = { term: 0, partitions, ttlMs, findings: [], flaws: ['trimmed'] };
  notes.set(ORIGIN_NOTE, Buffer.from(JSON.stringify(origin)));
};

/** Returns why a snapshot is not the map view that the topic's records would give now, or null if it is. */
export const outdatedBy = (snapshot: MapView, ttlMs: number | null): string | null => {
  const origin = originOf(snapshot);
  if (origin === null) return 'it was written in the format of 0.2.0, so the topic is loaded again';
  return origin.ttlMs === ttlMs ? null : 'the retention of the topic has changed, so the topic is loaded again';
};

/** The state that a view's partition keeps about its external topic, beside its entries. Snapshots include it. */
export class ExternalOrigin implements ExternalRecords {
  /**
   * Emits the last offset that may still be in the log, if the log has lost records that the view has applied. The view is then loaded
   * again, and a read whose `minOffset` names a lost record waits until the new log has reached that offset.
   */
  readonly diverged = new Subject<Offset>();
  /** Log times of deletions by key in latin1. They hide the older entry of a key that has moved between partitions. */
  readonly deletions = new Map<string, LogTime>();
  /** Emits each key that is added to `deletions`, or removed. */
  readonly deletionChanges = new Subject<Buffer>();
  /** The offsets at which the term changes, rising. */
  private terms: { readonly from: number; readonly term: number }[];
  /** The findings of the snapshot that the view has started from. */
  readonly findings: readonly ExternalFinding[];
  readonly flaws: Set<Flaw>;
  lackedState?: NonNullable<ExternalRecords['lackedState']>;
  /** False during a first load, which finds the gaps of earlier compactions. */
  private isLoaded: boolean;
  private readonly hasOnePartition: boolean;

  constructor(
    private readonly log: CommandLog,
    private readonly target: Target,
    private readonly view: MapView,
    private readonly isProjection: boolean,
  ) {
    const origin = originOf(view);
    const partitions = log.topics.find(({ id }) => id === target.id)?.partitions ?? 1;
    this.terms = [{ from: 0, term: origin?.term ?? 0 }];
    // Keys stay where they were when partitions are added. A snapshot of 0.2.0 does not say where its keys are.
    const mayHaveMoved = origin === null ? view.entries > 0 && partitions > 1 : origin.partitions !== partitions;
    // Earlier releases have not noted timestamps ahead of the clock, on which the expiry of states depends.
    const mayBeEarly = origin?.flaws === undefined && view.nextExpiry() !== null;
    this.flaws = new Set(origin?.flaws);
    this.isLoaded = origin !== null;
    this.findings = [
      ...(origin?.findings ?? []),
      ...(mayBeEarly ? (['early-times'] as const) : []),
      ...(mayHaveMoved ? (['misplaced-keys'] as const) : []),
    ];
    this.hasOnePartition = partitions === 1;
    for (const [name, note] of view.notes) {
      if (!name.startsWith(DELETED_NOTE)) continue;
      for (const [key, time] of JSON.parse(note.toString()) as [string, LogTime][]) this.deletions.set(key, time);
    }
    view.externalRecords = this;
  }

  /** Tails the log behind the view's offset, and makes the log check that it still has the view's records. */
  tail(target: Target, from: Offset, options: { readonly creditBytes?: number } = {}): Observable<TailChunk> {
    const term = this.appliedTerm;
    this.terms = [{ from: 0, term }];
    const resumed = { term, findings: this.findings };
    return this.log.tail(target, from, { ...options, resumed, passesGaps: this.isProjection }).pipe(
      tap(({ hasGaps, nextOffset, commitOffset }) => {
        if (hasGaps === true && this.isLoaded && this.isProjection) this.flaws.add('compacted');
        this.isLoaded ||= nextOffset > commitOffset;
      }),
      tap({
        next: ({ batches }) =>
          forEachBatch(batches, (at) => {
            if (batchTerm(batches, at) === this.terms.at(-1)!.term) return;
            this.terms.push({ from: batchFirstOffset(batches, at), term: batchTerm(batches, at) });
          }),
        error: (error: unknown) => {
          const { divergedAfter } = toTidelineError(error).details;
          if (divergedAfter !== undefined) this.diverged.next(divergedAfter as Offset);
        },
      }),
    );
  }

  /**
   * Whether other nodes must have the same digests, so that a difference is reported as `view-differs`. A map view depends on when it was
   * loaded. A projection may rightly differ once a record's time has come from the node's own clock, as for a timestamp in the future.
   */
  get isComparable(): boolean {
    const { external } = this.log.topics.find(({ id }) => id === this.target.id) ?? {};
    return this.isProjection && external?.findings.includes('early-times') === false;
  }

  /** Returns a problem for each flaw. `name` is that of the view's partition. */
  problemsOf(name: string): ClusterProblem[] {
    const { topic } = this.target;
    return [...this.flaws].map((flaw) =>
      flaw !== 'moved-keys'
        ? {
            code: 'view-incomplete',
            detail:
              `${name} may lack events, since Kafka has ${flaw} topic ${topic} before this node read them. Raise the topic's ${flaw === 'trimmed' ? 'retention.ms' : 'min.compaction.lag.ms'}. ` +
              "A restart takes another node's complete states; a higher version with from: 'retained' forgets the events that Kafka no longer has",
          }
        : {
            code: 'view-keys-moved',
            detail:
              `${name} has a key whose events are also in another partition of topic ${topic}, as after added partitions or with two partitioners. ` +
              'A read of such a key gets the state of one partition alone. Use an aggregate, or --kafka-follow, which gives each key one partition',
          },
    );
  }

  private get appliedTerm(): number {
    return this.terms.findLast(({ from }) => from <= this.view.offset)!.term;
  }

  deleted(key: Buffer, time: LogTime): void {
    // The first partition's entries are older than any in a partition that is added later.
    if (this.hasOnePartition || this.deletions.size >= DELETIONS_MAX) return;
    this.deletions.set(key.toString('latin1'), time);
    this.deletionChanges.next(key);
  }

  forgetDeletion(text: string): void {
    this.deletions.delete(text);
    this.deletionChanges.next(Buffer.from(text, 'latin1'));
  }

  completed(record: RecordCursor, time: LogTime): Buffer | null {
    const { headers } = record;
    const former = headers.some(({ name }) => name === UNCHANGED_HEADER) ? this.view.get(record.key!, time) : null;
    return former && completedRow(record.value!, headers, former.value.toString());
  }

  /** Writes the notes for a snapshot that begins in this turn. */
  writeNotes(): void {
    const { notes, defaultTtlMs: ttlMs } = this.view;
    const { partitions = 1, external } = this.log.topics.find(({ id }) => id === this.target.id) ?? {};
    const findings = [...new Set([...this.findings, ...(external?.findings ?? [])])];
    const write = (name: string, value: unknown): unknown => notes.set(name, Buffer.from(JSON.stringify(value)));
    for (const name of notes.keys()) if (name.startsWith(DELETED_NOTE)) notes.delete(name);
    write(ORIGIN_NOTE, {
      term: this.appliedTerm,
      partitions,
      ttlMs,
      findings,
      flaws: [...this.flaws],
    } satisfies Origin);
    const deletions = [...this.deletions];
    for (let at = 0; at < deletions.length; at += DELETIONS_PER_NOTE)
      write(`${DELETED_NOTE}${at}`, deletions.slice(at, at + DELETIONS_PER_NOTE));
  }
}
