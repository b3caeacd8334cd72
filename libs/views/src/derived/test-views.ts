import {
  CONTENT_TYPE_HEADER,
  JSON_TYPE,
  NO_OFFSET,
  TidelineError,
  asLogTime,
  asOffset,
  viewOfStream,
  revealed,
} from '#kernel';
import type { ScanPage, ViewChange } from '#maps';
import { batchRecordCount, type FeedChange } from '#wire';
import { printMistakes, printUnknownOptions } from '../boundary/mistakes.js';
import { shown } from '../boundary/shown-value.js';
import { noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import { DeferredStates } from '../projection/deferred-states.js';
import type { ProjectionDefinition } from '../projection/definition.js';
import { eventAt, type FoldedEvent } from '../projection/fold-view.js';
import { NO_TYPE, typedBy } from '../projection/untyped-records.js';
import { isDeclaredTopic, nameOfTopic, type DeclaredTopic } from '../topics/topic.js';
import { textOfKey } from '../projection/key-text.js';
import type { IndexedTable } from '../projection/indexed-table.js';
import { isStream, type AnyStream, type Stream } from '../streams/events.js';
import { StreamDefinition } from '../streams/stream-definition.js';
import { TestStream, type SentRecord, type TestDeadLetter, type TestLateEvent } from '../streams/test-stream.js';
import { TestTime } from '../streams/test-time.js';
import { chosenDeclarations } from './chosen-declarations.js';
import { RowDates } from './row-dates.js';
import { Dataflow } from './dataflow.js';
import {
  PlannedViews,
  viewDefinitionOf,
  withImplied,
  type ViewBoundary,
  type ViewDeclaration,
  type ViewDefinition,
} from './plan.js';
import type { FedPartition } from './source-partition.js';
import type { AnyDerivedView, DerivedView } from './table.js';

export type { TestDeadLetter, TestLateEvent };

/** A record in the topic of a stream. */
export interface TestRecord<Value> {
  readonly key: string | null;
  readonly type: string | null;
  /** Null for a tombstone. */
  readonly value: Value | null;
  readonly timestamp: number;
}

/** A projection, hidden or not, over a plain Map. */
interface Folded {
  readonly definition: ProjectionDefinition;
  /** The name under which derived views read it. */
  readonly view: string;
  readonly states: Map<string, FeedChange>;
  readonly deadLetters: TestDeadLetter[];
}

const NO_BYTES = Buffer.alloc(0);
const ALL = Number.MAX_SAFE_INTEGER;

const CLOCK_HINT = ". The test's clock begins at 0 unless you give testViews(views, { now }) a later time";

const wrongTime = (rule: string, given: unknown): TidelineError => {
  const hint = typeof given === 'number' && given < 0 ? CLOCK_HINT : '';
  return new TidelineError('bad-request', `${rule}, not ${given instanceof Date ? 'a Date' : shown(given)}${hint}`);
};

const wrongArgument = (wanted: string, given: unknown): TidelineError =>
  new TidelineError(
    'bad-request',
    `this call takes ${wanted}, not ${isDeclaredTopic(given) ? `topic ${given.name}` : shown(given)}`,
  );

const jsonOf = <Row>(rows: IndexedTable, dates?: RowDates): Record<string, Row> => {
  const found: [string, Row][] = [];
  const all = { kind: 'scan', prefix: NO_BYTES } as const;
  rows.prepare(all, Infinity);
  for (let after: Buffer | null = null, more = true; more;) {
    const page: ScanPage = rows.page(all, {
      after,
      limit: ALL,
      bytesMax: ALL,
      values: true,
      time: asLogTime(0),
    });
    for (const { key, value } of page.entries) {
      const json = (): unknown => JSON.parse(value.toString());
      found.push([textOfKey(key), (dates ? dates.read(textOfKey(key), value.toString(), json) : json()) as Row]);
    }
    [after, more] = [page.entries.at(-1)?.key ?? null, page.more];
  }
  return Object.fromEntries(found);
};

/** A stream removes its expired states itself, so the change has no expiry. */
const changeOfState = (change: ViewChange): FeedChange => ({
  key: (change.type === 'put' ? change.entry.key : change.key).toString('latin1'),
  value: change.type === 'put' ? change.entry.value.toString() : null,
  expiresAt: null,
  logTime: asLogTime(0),
});

const recordOfChange = (change: ViewChange): FoldedEvent =>
  change.type === 'put'
    ? {
        key: Buffer.from(change.entry.key),
        value: Buffer.from(change.entry.value),
        headers: { [CONTENT_TYPE_HEADER]: JSON_TYPE },
      }
    : { key: Buffer.from(change.key) };

/** The order of the views would decide between two values of `delayMs` or `at`. Other differences pass, so that a test may make its schemas twice. */
const plannedOf = (views: readonly ViewDeclaration[]): PlannedViews => {
  const definitions = views.map((view) => viewDefinitionOf(view));
  const planned = new PlannedViews(definitions);
  chosenDeclarations(
    withImplied(definitions),
    [],
    (one, other) => one.delayMs === other.delayMs && String(one.at) === String(other.at),
  );
  return planned;
};

/** The plans of `triedViews`, under the empty lists that stand for them. The public constructor takes no definitions. */
const TRIED = new WeakMap<readonly ViewDeclaration[], PlannedViews>();

/** Derived views and streams with the operators of a node, over topics of one partition that the test writes. Every call takes effect at once. */
export class TestViews {
  private readonly dataflows: readonly Dataflow[];
  private readonly projections: readonly Folded[];
  private readonly streams: readonly TestStream[];
  /** The entries of the topics that streams look up, and the records of those that they write. */
  private readonly tables = new Map<string, Map<string, FeedChange>>();
  private readonly written = new Map<string, TestRecord<unknown>[]>();
  /** The boundaries whose mistakes are printed. */
  private readonly boundaries: readonly ViewBoundary[];
  private readonly time: TestTime;
  /** The records that `publishTo` and `lateTo` have yet to append, each with its topic. */
  private readonly unpublished: [string, FoldedEvent][] = [];
  /** Only a stream with a state loses events to a time before 0. A trial takes what a node has stored, so it refuses nothing. */
  private readonly checksTimes: boolean;
  private isPublishing = false;
  private offset = 0;
  private now: number;

  constructor(views: readonly ViewDeclaration[], now: number | undefined) {
    this.now = now ?? 0;
    const tried = TRIED.get(views);
    const planned = tried ?? plannedOf(views);
    this.checksTimes =
      tried === undefined && planned.projections.some((each) => each instanceof StreamDefinition && !each.isStateless);
    this.checkTime('now is a number of ms from 0', this.now);
    // JavaScript lets a `Date` through, to which `advance` would add a text.
    this.now = Number(this.now);
    this.boundaries = tried === undefined ? planned.boundaries : [];
    const newest = planned.projections.filter(({ name, version }) =>
      planned.projections.every((other) => other.name !== name || other.version <= version),
    );
    const streams = newest.filter((definition) => definition instanceof StreamDefinition);
    const options = { believesClocks: !now };
    this.streams = streams.map((stream) => new TestStream(stream, (view, key) => this.rowOf(view, key), options));
    this.time = new TestTime(
      this.streams,
      planned.writers,
      (stream, batch) => {
        const offset = asOffset((this.offset += batchRecordCount(batch)));
        this.send((each) => (each === stream ? stream.applyBatch(batch, offset, this.now) : []));
      },
      (stream) => this.send((each) => (each === stream ? stream.lookUp() : [])),
    );
    for (const { lookedUp, writtenTopics } of streams) {
      for (const view of lookedUp) this.tables.set(view, new Map());
      for (const topic of writtenTopics) this.written.set(topic, []);
    }
    for (const { definition, projection } of this.streams)
      projection.table.onChange((change) => this.publish(new Map([[definition.name, [changeOfState(change)]]])));
    this.projections = [
      ...newest.flatMap((definition) =>
        definition instanceof StreamDefinition ? [] : { definition, view: definition.name },
      ),
      ...planned.hidden.map((definition) => ({ definition, view: definition.id })),
    ].map((projection) => ({ ...projection, states: new Map(), deadLetters: [] }));
    this.dataflows = [...planned.derived.values()].flat().map((plan) => {
      const sources = plan.sources.map(() => ({ partitions: 1, isScattered: false }));
      return new Dataflow(plan, { partitions: 1, owned: [0], sources, isImpure: true });
    });
    for (const [newest] of planned.derived.values()) {
      const { publishTo: topic } = newest;
      const rows = this.dataflows.find(({ plan }) => plan === newest)!.result.partitions.get(0)!;
      if (topic !== null) rows.onChange((change) => this.unpublished.push([topic, recordOfChange(change)]));
    }
    this.publish(new Map());
  }

  /** Writes an entry of a topic's map view. As on a node, the write is also an event of the topic. */
  put(topic: string | DeclaredTopic, key: string, value: unknown, options: { readonly ttlMs?: number } = {}): void {
    this.append(topic, { key, value, ...options });
  }

  /** Deletes an entry of a topic's map view, by appending a tombstone. */
  delete(topic: string | DeclaredTopic, key: string): void {
    this.append(topic, { key });
  }

  /** Appends a record. One with a key also changes the topic's map view. */
  append(to: string | DeclaredTopic, folded: FoldedEvent): void {
    this.checkTime('timestamp is a number of ms from 0', folded.timestamp ?? 0);
    if (folded.logTime !== undefined && folded.logTime > this.now) this.advance(folded.logTime - this.now);
    this.write(nameOfTopic(to), folded, null);
    this.time.pass(this.now);
  }

  /** `sendTime` is null unless a stream writes the record. */
  private write(topic: string, folded: FoldedEvent, sendTime: number | null): void {
    const isRead = sendTime !== null && this.streams.some(({ definition }) => definition.topic === topic);
    const read = eventAt(folded, (this.offset += isRead ? 2 : 1), asLogTime(this.now));
    if ('problem' in read) throw new TidelineError('bad-request', read.problem);
    const { event } = read;
    const changes = new Map<string, FeedChange[]>();
    if (event.keyBytes !== null) changes.set(topic, [this.changeOf(event.keyBytes, event.bytes, event.ttlMs)]);
    for (const { definition, view, states, deadLetters } of this.projections) {
      if (definition.topic !== topic) continue;
      const typed = typedBy(definition.untyped, event);
      if (typed === null) deadLetters.push({ key: event.key, error: NO_TYPE.message });
      if (typed === null || !definition.takes(typed.type)) continue;
      const stateOf = (key: Buffer): string | null => {
        const state = states.get(key.toString('latin1'));
        return (state?.expiresAt ?? Infinity) > this.now ? (state?.value ?? null) : null;
      };
      const deferred = new DeferredStates();
      for (const [step] of [[definition.step(typed, stateOf, deferred)], ...deferred.take()]) {
        if (step.effect === 'error') deadLetters.push({ key: event.key, error: step.message });
        else if (step.effect !== 'none') {
          const { key, value = null, ttlMs = null } = step as Extract<typeof step, { effect: 'put' }>;
          const change = this.changeOf(key, value, ttlMs);
          states.set(change.key, change);
          changes.set(view, [...(changes.get(view) ?? []), change]);
        }
      }
    }
    this.publish(changes);
    this.written.get(topic)?.push({ key: event.key, type: event.type, value: event.value, timestamp: event.timestamp });
    this.time.noteEvent(topic, event);
    this.send((stream) => (stream.definition.topic === topic ? stream.apply(event, sendTime) : []));
  }

  /** Lets log time pass, so that rows and windows expire, and timers run in the order of their times. */
  advance(ms: number): void {
    if (typeof ms !== 'number' || Number.isNaN(ms)) throw wrongTime('advance takes a number of ms', ms);
    const end = this.now + ms;
    this.checkTime('advance must leave the clock at 0 or later', end);
    do {
      this.now = Math.min(end, this.time.nextDue(this.now));
      if (this.streams.length > 0) this.offset++;
      this.publish(new Map());
      this.appendPublished();
      this.time.pass(this.now);
    } while (this.now < end);
  }

  /**
   * Lets time pass in which no topic takes writes, as while the only node is down. The streams' time stands still meanwhile, and for the three
   * seconds after it in which producers repeat their appends. So append the events of the outage next, with their own timestamps.
   */
  outage(ms: number): void {
    if (!Number.isSafeInteger(ms) || ms < 1) throw wrongTime('outage takes a whole number of ms from 1', ms);
    this.now += ms;
    this.time.meetOutage(ms, this.now);
    this.advance(0);
  }

  /** All streams take their input before any record is appended, so that each gets its offsets in order. */
  private send(recordsOf: (stream: TestStream) => readonly SentRecord[]): void {
    const all = this.streams.map((stream) => [stream.definition.target, recordsOf(stream)] as const);
    for (const { boundary } of this.boundaries) printMistakes(boundary);
    for (const [topic, records] of all) for (const record of records) this.write(topic, record, record.sendTime);
    for (const stream of this.streams)
      for (const record of stream.takeLate()) this.unpublished.push([stream.definition.lateTo!, record]);
    this.appendPublished();
  }

  /** Each record has all its effects before the next one is appended. */
  private appendPublished(): void {
    if (this.isPublishing) return;
    this.isPublishing = true;
    try {
      while (this.unpublished.length > 0) this.write(...this.unpublished.shift()!, null);
    } finally {
      this.isPublishing = false;
    }
  }

  private rowOf(view: string, key: Buffer): string | null {
    const derived = this.dataflows.find(({ plan }) => plan.definition.name === view)?.result.partitions.get(0);
    if (derived !== undefined) return derived.get(key, derived.logTime)?.value.toString() ?? null;
    const row = this.tables.get(view)!.get(key.toString('latin1'));
    return (row?.expiresAt ?? Infinity) > this.now ? (row?.value ?? null) : null;
  }

  /** Returns all records of the stream's topic, or those of its `type`, oldest first. It also takes a topic that a stream writes, such as that of `lateTo`. */
  records<Value>(stream: Stream<Value> | DeclaredTopic | string): TestRecord<Value>[] {
    this.time.release(this.now);
    if (typeof stream === 'string' || isDeclaredTopic(stream))
      return this.recordsIn(nameOfTopic(stream)) as TestRecord<Value>[];
    const records = this.recordsIn(this.streamOf(stream).definition.target) as TestRecord<Value>[];
    const { type } = stream.stream.options;
    return records.filter((record) => type === undefined || record.type === type);
  }

  /** Returns the events that came too late for the stream, oldest first, also those that `lateTo` has taken. It keeps the last 1,000. */
  lateEvents(stream: AnyStream): TestLateEvent[] {
    this.time.release(this.now);
    return this.streamOf(stream).lateEvents;
  }

  /** Returns the open states of the stream's fold by key. */
  states(stream: AnyStream): Record<string, unknown> {
    this.time.release(this.now);
    return jsonOf(this.streamOf(stream).projection.table);
  }

  private checkTime(rule: string, time: unknown): void {
    if (this.checksTimes && !(typeof time === 'number' && time >= 0)) throw wrongTime(rule, time);
  }

  private recordsIn(topic: string): TestRecord<unknown>[] {
    const records = this.written.get(topic);
    if (records !== undefined) return [...records];
    throw new TidelineError('unknown-topic', `no stream of this test writes to topic ${topic}`);
  }

  private streamOf(given: AnyStream): TestStream {
    const options = given?.stream?.options;
    if (options === undefined) throw wrongArgument('the stream that to() has returned', given);
    const found = this.streams.find(({ definition }) => definition.name === viewOfStream(options.name));
    if (found !== undefined) return found;
    throw new TidelineError('unknown-view', `stream ${options.name} was not given to testViews`);
  }

  /** Returns the view's rows by key. @throws TidelineError `view-halted` as a read would */
  rows<Row>(view: DerivedView<Row>): Record<string, Row> {
    this.time.release(this.now);
    const { result, deadRows } = this.dataflowOf(view);
    const halted = this.hiddenOf(view).find(
      ({ definition, deadLetters }) => definition.onError === 'halt' && deadLetters.length > 0,
    );
    const reason = deadRows.haltReason ?? halted?.deadLetters[0].error;
    if (reason !== undefined)
      throw new TidelineError('view-halted', `view ${view.name} has halted: ${revealed(reason)}`);
    return jsonOf(result.partitions.get(0)!, new RowDates(view.step));
  }

  /** Returns the events and then the rows that the view has left out. */
  deadLetters(view: AnyDerivedView | AnyStream): TestDeadLetter[] {
    this.time.release(this.now);
    if (isStream(view)) return this.streamOf(view).deadLetters;
    const { events } = this.dataflowOf(view).deadRows.page({ partition: 0, after: NO_OFFSET, limit: ALL });
    return [
      ...this.hiddenOf(view).flatMap(({ deadLetters }) => deadLetters),
      ...events.map(({ key, error }) => ({ key: String(key), error })),
    ];
  }

  private dataflowOf(given: AnyDerivedView): Dataflow {
    const step = given?.step;
    if (step === undefined) throw wrongArgument('a view or a stream as it was given to testViews', given);
    const found = this.dataflows.find(({ plan }) => plan.definition.step === step);
    if (found !== undefined) return found;
    throw new TidelineError('unknown-view', `view ${step.options.name} was not given to testViews`);
  }

  private hiddenOf(view: AnyDerivedView): Folded[] {
    const { sources } = this.dataflowOf(view).plan;
    return this.projections.filter(({ definition }) => sources.some(({ partials }) => partials === definition));
  }

  private changeOf(key: Buffer, value: Buffer | null, ttlMs: number | null): FeedChange {
    return {
      key: key.toString('latin1'),
      value: value?.toString() ?? null,
      expiresAt: ttlMs === null ? null : asLogTime(this.now + ttlMs),
      logTime: asLogTime(this.now),
    };
  }

  /** `changes` has the changes of each source that has any. */
  private publish(changes: ReadonlyMap<string, FeedChange[]>): void {
    const offset = asOffset(this.offset);
    for (const [view, table] of this.tables)
      for (const change of changes.get(view) ?? []) table.set(change.key, change);
    for (const dataflow of this.dataflows) {
      for (const input of dataflow.inputs) {
        const { view } = input.source.planned;
        const end = { view, offset, commitOffset: offset, logTime: asLogTime(this.now) };
        const chunk = { isFirst: false, changes: changes.get(view) ?? [], end };
        Array.from(dataflow.apply((input as FedPartition).apply(chunk)));
      }
      Array.from(dataflow.publish());
    }
  }
}

/**
 * Runs derived views and streams, and the projections that they read, without a node. `now` is the log time at the start, by default 0.
 * Streams keep their time as on a node: events with old timestamps are a backlog, which ends ten seconds after the last one. Each read is a
 * default read. Without `now`, no timestamp counts as far in the future.
 * @throws TidelineError `bad-option` for views that a node would refuse
 */
export const testViews = (views: readonly ViewDeclaration[], options: { readonly now?: number } = {}): TestViews => {
  noteUnknownOptions('testViews', testViews, options, { now: true } satisfies OptionNames<typeof options>);
  printUnknownOptions();
  return new TestViews(views, options.now);
};

/** Runs the views of a release like `testViews`. It prints nothing: the caller reads the mistakes from the boundaries. */
export const triedViews = (definitions: readonly ViewDefinition[]): [TestViews, ViewBoundary[]] => {
  const [planned, none] = [new PlannedViews(definitions), []];
  const { boundaries } = planned;
  for (const { boundary } of boundaries) boundary.reportsLosses = true;
  TRIED.set(none, planned);
  return [new TestViews(none, 0), boundaries];
};
