import { NO_OFFSET, TidelineError, asLogTime, asOffset } from '#kernel';
import type { FeedChange } from '#wire';
import { DeferredStates } from '../projection/deferred-states.js';
import type { ProjectionDefinition } from '../projection/definition.js';
import { eventAt, type FoldedEvent } from '../projection/fold-view.js';
import { nameOfTopic, type DeclaredTopic } from '../topics/topic.js';
import { textOfKey } from '../projection/key-text.js';
import { Dataflow } from './dataflow.js';
import { PlannedViews, viewDefinitionOf, type ViewDeclaration } from './plan.js';
import type { AnyDerivedView, DerivedView } from './table.js';

/** A row or an event that a view has left out. */
export interface TestDeadLetter {
  readonly key: string | null;
  readonly error: string;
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

/** Derived views with the operators of a node, over topics of one partition that the test writes. Every call takes effect at once. */
export class TestViews {
  private readonly dataflows: readonly Dataflow[];
  private readonly projections: readonly Folded[];
  private offset = 0;

  constructor(
    views: readonly ViewDeclaration[],
    private now: number,
  ) {
    const planned = new PlannedViews(views.map((view) => viewDefinitionOf(view)));
    const newest = planned.projections.filter(({ name, version }) =>
      planned.projections.every((other) => other.name !== name || other.version <= version),
    );
    this.projections = [
      ...newest.map((definition) => ({ definition, view: definition.name })),
      ...planned.hidden.map((definition) => ({ definition, view: definition.id })),
    ].map((projection) => ({ ...projection, states: new Map(), deadLetters: [] }));
    this.dataflows = [...planned.derived.values()].flat().map((plan) => {
      const sources = plan.sources.map(() => ({ partitions: 1, isScattered: false }));
      return new Dataflow(plan, { partitions: 1, owned: [0], sources });
    });
    this.publish(new Map());
  }

  /** Writes an entry of a topic's map view. As on a node, the write is also an event of the topic. */
  put(topic: string | DeclaredTopic, key: string, value: unknown, options: { readonly ttlMs?: number } = {}): void {
    this.append(topic, { key, value, ...options });
  }

  delete(topic: string | DeclaredTopic, key: string): void {
    this.append(topic, { key });
  }

  /** Appends a record. One with a key also changes the topic's map view. */
  append(to: string | DeclaredTopic, folded: FoldedEvent): void {
    const topic = nameOfTopic(to);
    this.now = Math.max(this.now, folded.logTime ?? 0);
    const read = eventAt(folded, ++this.offset, asLogTime(this.now));
    if ('problem' in read) throw new TidelineError('bad-request', read.problem);
    const { event } = read;
    const changes = new Map<string, FeedChange[]>();
    if (event.keyBytes !== null) changes.set(topic, [this.changeOf(event.keyBytes, event.bytes, event.ttlMs)]);
    for (const { definition, view, states, deadLetters } of this.projections) {
      if (definition.topic !== topic || !definition.takes(event.type)) continue;
      const stateOf = (key: Buffer): string | null => {
        const state = states.get(key.toString('latin1'));
        return (state?.expiresAt ?? Infinity) > this.now ? (state?.value ?? null) : null;
      };
      const deferred = new DeferredStates();
      for (const [step] of [[definition.step(event, stateOf, deferred)], ...deferred.take()]) {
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
  }

  /** Lets log time pass, so that rows and windows expire. */
  advance(ms: number): void {
    this.now += ms;
    this.publish(new Map());
  }

  /** Returns the view's rows by key. @throws TidelineError `view-halted` as a read would */
  rows<Row>(view: DerivedView<Row>): Record<string, Row> {
    const { result, deadRows } = this.dataflowOf(view);
    const halted = this.hiddenOf(view).find(
      ({ definition, deadLetters }) => definition.onError === 'halt' && deadLetters.length > 0,
    );
    const reason = deadRows.haltReason ?? halted?.deadLetters[0].error;
    if (reason !== undefined) throw new TidelineError('view-halted', `view ${view.name} has halted: ${reason}`);
    const all = { prefix: NO_BYTES, after: null, limit: ALL, bytesMax: ALL, values: true, time: asLogTime(0) };
    const { entries } = result.partitions.get(0)!.scan(all);
    return Object.fromEntries(entries.map(({ key, value }) => [textOfKey(key), JSON.parse(value.toString()) as Row]));
  }

  /** Returns the events and then the rows that the view has left out. */
  deadLetters(view: AnyDerivedView): TestDeadLetter[] {
    const { events } = this.dataflowOf(view).deadRows.page({ partition: 0, after: NO_OFFSET, limit: ALL });
    return [
      ...this.hiddenOf(view).flatMap(({ deadLetters }) => deadLetters),
      ...events.map(({ key, error }) => ({ key: String(key), error })),
    ];
  }

  private dataflowOf({ step }: AnyDerivedView): Dataflow {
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
    for (const dataflow of this.dataflows) {
      for (const input of dataflow.inputs) {
        const { view } = input.source.planned;
        const end = { view, offset, commitOffset: offset, logTime: asLogTime(this.now) };
        Array.from(input.apply({ isFirst: false, changes: changes.get(view) ?? [], end }));
      }
      Array.from(dataflow.publish());
    }
  }
}

/**
 * Runs derived views, and the projections that they read, without a node. `now` is the log time at the start, by default 0.
 * @throws TidelineError `bad-option` for views that a node would refuse
 */
export const testViews = (views: readonly ViewDeclaration[], { now = 0 }: { readonly now?: number } = {}): TestViews =>
  new TestViews(views, now);
