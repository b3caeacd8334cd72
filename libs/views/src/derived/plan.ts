import type { Boundary } from '../boundary/boundary.js';
import { ProjectionDefinition, isView, type ViewType } from '../projection/definition.js';
import { isStream, type AnyStream } from '../streams/events.js';
import { wrongStream } from '../streams/stream-checks.js';
import { StreamDefinition } from '../streams/stream-definition.js';
import { TopicWriters } from '../streams/topic-writers.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { resultDefinitionOf, wrongView } from './chain-checks.js';
import { PartialAggregates } from './partials.js';
import {
  eventsOf,
  inputsOf,
  rowStepsOf,
  type AggregateStep,
  type ChainStep,
  type ViewStep,
  type TableStep,
} from './steps.js';
import { isDerivedView, type AnyDerivedView } from './table.js';

/** A view as an application registers it: a class marked with `@View`, a derived view, or a stream. */
export type ViewDeclaration = ViewType | AnyDerivedView | AnyStream;

export const isViewDeclaration = (value: unknown): value is ViewDeclaration =>
  isView(value) || isDerivedView(value) || isStream(value);

/** A derived view's validated declaration. */
export class DerivedDefinition {
  /** Has the view's name, version and indexes. */
  readonly result: ProjectionDefinition;
  readonly name: string;
  readonly version: number;
  /** Name and version. */
  readonly id: string;

  constructor(readonly step: ViewStep) {
    this.result = resultDefinitionOf(step);
    this.name = this.result.name;
    this.version = this.result.version;
    this.id = this.result.id;
  }
}

export type ViewDefinition = ProjectionDefinition | DerivedDefinition;

/** @throws TidelineError `bad-option` */
export const viewDefinitionOf = (view: ViewDeclaration): ViewDefinition => {
  if (isStream(view)) return new StreamDefinition(view.stream);
  return isDerivedView(view) ? new DerivedDefinition(view.step) : new ProjectionDefinition(view);
};

/** Returns all steps in the chain of a derived view or a stream, and none for a projection. */
export const chainOf = (definition: ViewDefinition): Set<ChainStep> => {
  const steps = new Set<ChainStep>();
  if (definition instanceof DerivedDefinition) steps.add(definition.step);
  if (definition instanceof StreamDefinition) steps.add(definition.stream.input);
  for (const step of steps) for (const input of inputsOf(step)) steps.add(input);
  return steps;
};

/** Whether the chain has windows that follow a time zone. A node before 0.7.0 would ignore the zone. */
export const followsTimeZone = (definition: ViewDefinition): boolean =>
  [...chainOf(definition)].some(
    (step) => (step.kind === 'aggregate' ? step.window : step.kind === 'fold' ? step : null)?.timeZone !== undefined,
  );

/** Whether the chain reads the events of a topic that has the option `at`. A node before 0.7.0 would go by their records' timestamps. */
export const readsDeclaredTime = (definition: ViewDefinition): boolean =>
  [...chainOf(definition)].some((step) => step.kind === 'events' && step.declared?.at !== undefined);

/**
 * Adds what these views need to be hosted with them: the streams that their chains continue, and the derived views that streams look up.
 * Copies of a stream count as one.
 * @throws TidelineError `bad-option` for different streams with one name and version
 */
export const withImplied = (given: readonly ViewDefinition[]): ViewDefinition[] => {
  const all = given.filter((definition) => !(definition instanceof StreamDefinition));
  const addStream = (stream: StreamDefinition): void => {
    const same = all.find((each) => each instanceof StreamDefinition && stream.isVersionOf(each));
    if (same === undefined) all.push(stream);
    else if (!stream.hasCodeOf(same as StreamDefinition))
      throw wrongStream(stream.stream.options.name, `two streams have this name and version ${stream.version}`);
  };
  for (const definition of given) if (definition instanceof StreamDefinition) addStream(definition);
  for (const definition of all) {
    for (const step of chainOf(definition)) {
      if (step.kind === 'events' && step.writtenBy) addStream(new StreamDefinition(step.writtenBy));
      const table = step.kind === 'lookup' ? rowStepsOf(step.other).first : null;
      if (table?.kind === 'view' && !all.some((each) => each instanceof DerivedDefinition && each.step === table))
        all.push(new DerivedDefinition(table));
    }
  }
  return all;
};

/** A view whose entries a derived view follows. */
export interface PlannedSource {
  /** The name of a map view or a projection, or the id of a hidden projection. */
  readonly view: string;
  /** The topic of a projection; null for a map view, which has its topic's name. */
  readonly topic: string | null;
  /** Null for a table. */
  readonly partials: PartialAggregates | null;
  /** The lowest version whose entries the chain understands; 0: any. */
  readonly versionMin: number;
}

/**
 * A derived view with the names in its chain resolved. A derived view that it reads becomes a part of its own chain, so a change passes
 * through both at once, and neither depends on where the other is hosted.
 */
export class DerivedPlan {
  /** The first source decides which nodes host the view. */
  readonly sources: PlannedSource[] = [];
  /** Differs between plans that may compute different rows, or that halt differently: by a topic's option, or by `pairsMax`. */
  readonly id: string;
  readonly isPartitioned: boolean;
  readonly publishTo: string | null;
  /** The topics that a view of the chain with `onError: 'halt'` reads. The plan's view halts while one of them lacks rows of its table. */
  readonly haltingTopics = new Set<string>();
  private readonly visited = new Set<ChainStep>();
  /** The view, and then the derived views in its chain. */
  readonly parts: DerivedDefinition[] = [];

  /** @throws TidelineError `bad-option` */
  constructor(
    readonly definition: DerivedDefinition,
    private readonly views: PlannedViews,
  ) {
    this.isPartitioned = definition.step.options.partitioned === true;
    this.publishTo = definition.step.options.publishTo ?? null;
    this.visitView(definition.step, []);
    const needed = this.sources.flatMap(({ view, versionMin }) => (versionMin > 0 ? `${view}@${versionMin}` : []));
    const inherits = this.parts.some(
      ({ step }) => step.options.onError === undefined && views.onErrorOf(step) === 'halt',
    );
    const limits = this.parts.flatMap(({ name, step: { options } }) =>
      options.pairsMax === undefined ? [] : `${name}<=${options.pairsMax}`,
    );
    this.id = [...this.parts.map(({ id }) => id), ...needed, ...limits, ...(inherits ? ['halt'] : [])].join(' ');
    definition.result.boundary.sources = this.sourceNames;
  }

  /** The views and topics that the chain reads, by the names that rights have. */
  get sourceNames(): string[] {
    return this.sources.map((source) => (source.partials === null ? source.view : topicOfSource(source)));
  }

  /** Whether a row that fails in this view of the chain halts the plan's view. */
  halts(view: ViewStep): boolean {
    return [this.definition.step, view].some((each) => this.views.onErrorOf(each) === 'halt');
  }

  /** Whether a topic that follows a table in PostgreSQL has a part in the step's rows. */
  followsPostgres(last: ChainStep): boolean {
    const steps = new Set([this.resolved(last)]);
    for (const step of steps) for (const input of inputsOf(step)) steps.add(this.resolved(input));
    return [...steps].some(
      (step) => step.kind === 'table' && this.views.declaredOf(step)?.postgres?.table !== undefined,
    );
  }

  /** Whether another derived view reads the source too. */
  isShared({ view }: PlannedSource): boolean {
    const plans = [...this.views.derived.values()].flat();
    return plans.some((plan) => plan !== this && plan.sources.some((source) => source.view === view));
  }

  /** Returns the derived view that a table's name stands for, and any other step as it is. */
  resolved(step: ChainStep): ChainStep {
    return (step.kind === 'table' ? this.views.newest(step.view)?.step : undefined) ?? step;
  }

  /** Returns the source of a table, or of an aggregate over events in the chain of `view`. */
  sourceOf(step: ChainStep, view: ViewStep): PlannedSource {
    const name = step.kind === 'table' ? step.view : this.views.partialsOf(step as AggregateStep, view).id;
    return this.sources.find((source) => source.view === name)!;
  }

  private visitView(view: ViewStep, path: readonly ViewStep[]): void {
    const { name } = this.definition;
    if (path.includes(view))
      throw wrongView(name, `it reads itself: ${[...path, view].map(({ options }) => options.name).join(' → ')}`);
    if (path.length > 0 && view.options.partitioned === true)
      throw wrongView(name, `view ${view.options.name} is partitioned, and cannot feed another view`);
    if (this.visited.has(view)) return;
    this.visited.add(view);
    this.parts.push(this.views.definitionOf(view));
    const seen = new Set<ChainStep>();
    const visit = (given: ChainStep): void => {
      const step = this.resolved(given);
      if (step.kind === 'view') return this.visitView(step, [...path, view]);
      if (seen.has(step)) return;
      seen.add(step);
      if (step.kind === 'table') {
        const { view: source, versionMin = 0 } = step;
        this.add({ view: source, topic: this.views.topicOf(source), partials: null, versionMin }, view);
      } else if (step.kind === 'aggregate' && eventsOf(step) !== null) {
        const partials = this.views.partialsOf(step, view);
        this.add({ view: partials.id, topic: partials.topic, partials, versionMin: 0 }, view);
      } else for (const input of inputsOf(step)) visit(input);
    };
    visit(view.input);
  }

  private add(source: PlannedSource, reader: ViewStep): void {
    if (this.halts(reader)) this.haltingTopics.add(topicOfSource(source));
    const at = this.sources.findIndex(({ view }) => view === source.view);
    if (at < 0) this.sources.push(source);
    else if (source.versionMin > this.sources[at].versionMin) this.sources[at] = source;
  }
}

type OnError = ProjectionDefinition['onError'];

export interface ViewBoundary {
  /** Stands for the view's version in what a node remembers across restarts. */
  readonly id: string;
  readonly boundary: Boundary;
}

/** All views that an application registers, checked against each other. */
export class PlannedViews {
  /** The application's own projections, and its streams. */
  readonly projections: readonly ProjectionDefinition[];
  /** The versions of each derived view, the newest first. */
  readonly derived = new Map<string, readonly DerivedPlan[]>();
  readonly writers: TopicWriters;
  private readonly registered: readonly DerivedDefinition[];
  /** Also has the views that are not registered, and only feed others. */
  private readonly definitions = new Map<ViewStep, DerivedDefinition>();
  private readonly partials = new Map<ViewStep, Map<AggregateStep, PartialAggregates>>();

  /**
   * `topics` has the declarations of the topics that views may name by a text.
   * @throws TidelineError `bad-option` with the view's name and the cause
   */
  constructor(
    given: readonly ViewDefinition[],
    private readonly topics: ReadonlyMap<string, DeclaredTopic> = new Map(),
  ) {
    const definitions = withImplied(given);
    this.projections = definitions.filter((each) => each instanceof ProjectionDefinition);
    const derived = definitions.filter((each) => each instanceof DerivedDefinition);
    for (const definition of derived) this.admit(definition);
    this.registered = [...this.definitions.values()].toSorted((a, b) => b.version - a.version);
    for (const projection of this.projections) projection.onError = this.onErrorOfProjection(projection);
    for (const definition of this.registered) {
      const { name } = definition;
      const versions = [...(this.derived.get(name) ?? []), new DerivedPlan(definition, this)];
      if (this.topicOf(name) !== null) throw wrongView(name, 'a projection has the same name');
      if (versions.length > 2) throw wrongView(name, 'it has more than two versions; the newest and the one before do');
      const [newest, older = newest] = versions;
      if (newest.isPartitioned !== older.isPartitioned || firstTopicOf(newest) !== firstTopicOf(older))
        throw wrongView(name, 'two versions side by side need the same first source and the same value of partitioned');
      this.derived.set(name, versions);
    }
    const streams = this.projections.filter((each) => each instanceof StreamDefinition);
    this.writers = new TopicWriters(streams, [...this.derived.values()].flat(), (view) => this.topicOf(view));
  }

  /** The boundary of each version of each view. */
  get boundaries(): ViewBoundary[] {
    return [
      ...[...this.projections, ...this.hidden].map(({ id, boundary }) => ({ id, boundary })),
      ...[...this.derived.values()].flat().map(({ id, definition }) => ({ id, boundary: definition.result.boundary })),
    ];
  }

  /** The hidden projections of all derived views. */
  get hidden(): readonly PartialAggregates[] {
    return [...this.partials.values()].flatMap((ofView) => [...ofView.values()]);
  }

  private admit(definition: DerivedDefinition): DerivedDefinition {
    const { name, version, step } = definition;
    for (const other of this.definitions.values()) {
      if (other.name === name && other.version === version && other.step !== step)
        throw wrongView(name, `two views have this name and version ${version}`);
    }
    this.definitions.set(step, definition);
    return definition;
  }

  newest(name: string): DerivedDefinition | undefined {
    return this.registered.find((definition) => definition.name === name);
  }

  /** Returns the topic of the projection with this name, or null if there is none. */
  topicOf(name: string): string | null {
    return this.projections.find((projection) => projection.name === name)?.topic ?? null;
  }

  /** Returns the view's own `onError`, or else the one that it inherits from the topics that it reads. */
  onErrorOf(view: ViewStep): OnError {
    return view.options.onError ?? this.inheritedBy(view);
  }

  private onErrorOfProjection(projection: ProjectionDefinition): OnError {
    if (!(projection instanceof StreamDefinition))
      return (
        projection.statedOnError ?? (this.isHalting(projection.topic, projection.declared) ? 'halt' : 'dead-letter')
      );
    return projection.stream.options.onError ?? this.inheritedBy(projection.stream.input);
  }

  /** Returns `halt` if any topic before this step has it, also one behind a derived view or a projection that the chain reads. */
  private inheritedBy(last: ChainStep): OnError {
    const steps = new Set([last]);
    for (const step of steps) {
      for (const input of inputsOf(step)) steps.add(input);
      if (step.kind === 'events' && this.isHalting(step.topic, step.declared)) return 'halt';
      if (step.kind !== 'table') continue;
      const view = this.newest(step.view);
      if (view !== undefined) steps.add(view.step);
      const { topic = step.view, declared = step.declared } =
        this.projections.find(({ name }) => name === step.view) ?? {};
      if (this.isHalting(topic, declared)) return 'halt';
    }
    return 'dead-letter';
  }

  /** Returns the declaration of the topic that a table reads, also if the chain names that topic by a text. */
  declaredOf({ view, declared }: TableStep): DeclaredTopic | undefined {
    return declared ?? this.topics.get(view);
  }

  private isHalting(topic: string, declared: DeclaredTopic | undefined): boolean {
    return (declared?.onError ?? this.topics.get(topic)?.onError) === 'halt';
  }

  definitionOf(view: ViewStep): DerivedDefinition {
    const known = this.definitions.get(view);
    if (known === undefined && view.options.publishTo !== undefined)
      throw wrongView(view.options.name, 'it has publishTo, and must be registered itself');
    return known ?? this.admit(new DerivedDefinition(view));
  }

  partialsOf(step: AggregateStep, view: ViewStep): PartialAggregates {
    const ofView = this.partials.get(view) ?? new Map<AggregateStep, PartialAggregates>();
    this.partials.set(view, ofView);
    const partials = ofView.get(step) ?? new PartialAggregates(step, { view, number: ofView.size });
    partials.onError = this.onErrorOf(view);
    ofView.set(step, partials);
    return partials;
  }
}

export const topicOfSource = ({ view, topic }: PlannedSource): string => topic ?? view;

/** Returns the topic whose hosts also host the view. */
export const firstTopicOf = ({ sources }: DerivedPlan): string => topicOfSource(sources[0]);
