import type { TidelineError } from '#kernel';
import { wrongView } from '../derived/chain-checks.js';
import type { DerivedPlan } from '../derived/plan.js';
import { wrongStream } from './stream-checks.js';
import type { StreamDefinition } from './stream-definition.js';
import { StreamGraph } from './stream-graph.js';

/** A stream, or a derived view with `publishTo`, in any of its versions. */
export interface TopicWriter {
  readonly kind: 'stream' | 'publisher';
  /** Its name among the views. */
  readonly view: string;
  /** The topic whose partitions and hosts it has. */
  readonly source: string;
  /** False for a derived view that has one partition whatever its source has. */
  readonly isPartitioned: boolean;
}

interface Flow extends TopicWriter {
  readonly target: string;
  /** The topics whose writers it reads from, or waits for. */
  readonly needs: readonly string[];
  /** The topics behind the tables that it looks up. It waits for their writers too, unless that would be a circle. */
  readonly tables: readonly string[];
  readonly wrong: (problem: string) => TidelineError;
}

const topicsOf = ({ sources }: DerivedPlan): string[] => sources.map(({ view, topic }) => topic ?? view);

/** Knows which streams and derived views append to each topic. They form no circle, so a read can wait for all that are upstream. */
export class TopicWriters {
  readonly graph: StreamGraph;
  private readonly flows: readonly Flow[];

  /** @throws TidelineError `bad-option` */
  constructor(
    private readonly streams: readonly StreamDefinition[],
    private readonly plans: readonly DerivedPlan[],
    private readonly topicOfProjection: (view: string) => string | null,
  ) {
    const ofStreams = streams.flatMap((stream) =>
      stream.writtenTopics.map((target): Flow => ({
        kind: 'stream',
        view: stream.name,
        source: stream.topic,
        isPartitioned: true,
        target,
        needs: [stream.topic, ...stream.lookedUp.flatMap((view) => this.awaitedBy(view))],
        tables: stream.lookedUp.flatMap((view) => this.topicsBehind(view)),
        wrong: (problem) => wrongStream(stream.stream.options.name, problem),
      })),
    );
    const ofViews = plans.flatMap((plan): Flow | [] => {
      const { publishTo: target, isPartitioned, definition } = plan;
      const [view, source] = [definition.name, topicsOf(plan)[0]];
      const wrong = (problem: string): TidelineError => wrongView(view, problem);
      if (target === null) return [];
      return { kind: 'publisher', view, source, isPartitioned, target, needs: this.awaitedBy(view), tables: [], wrong };
    });
    this.flows = [...ofViews, ...ofStreams];
    for (const flow of this.flows) this.check(flow);
    this.graph = new StreamGraph(streams);
  }

  /** Returns the topics whose writers a default read of this view waits for. A stream's states wait whenever its records do. */
  private awaitedBy(view: string): string[] {
    return [...this.plansOf(view).flatMap(topicsOf), ...this.statesIn(view).map(({ target }) => target)];
  }

  private plansOf(view: string): DerivedPlan[] {
    return this.plans.filter(({ definition }) => definition.name === view);
  }

  /** Returns the streams whose states are this view, or a source of it. */
  private statesIn(view: string): StreamDefinition[] {
    const names = [view, ...this.plansOf(view).flatMap(({ sources }) => sources.map((source) => source.view))];
    return this.streams.filter(({ name }) => names.includes(name));
  }

  /**
   * Returns the topics to drain before a read of this view, beside those that a derived view drains itself. A stream that follows other
   * writers has all their records in its states once it has sent its own.
   */
  private topicsBehind(view: string): string[] {
    const isPlain = this.statesIn(view).length === 0 && this.plansOf(view).length === 0;
    return isPlain ? [this.topicOfProjection(view) ?? view] : this.topicsOfStatesIn(view);
  }

  /** Returns the targets of the streams whose states the view has, and whose events may wait for other writers. */
  topicsOfStatesIn(view: string): string[] {
    const states = this.statesIn(view);
    if (states.length === 0) return [];
    const written = [
      ...this.streams.flatMap(({ writtenTopics }) => writtenTopics),
      ...this.plans.map(({ publishTo }) => publishTo),
    ];
    return states.flatMap(({ topic, target }) => (written.includes(topic) ? target : []));
  }

  /**
   * Returns the topics that a stream drains before its lookups. A stream may look up what it writes itself, directly or through others. It
   * would then wait for its own records, so such a table is read as it is.
   */
  awaitedByLookups({ lookedUp, writtenTopics }: StreamDefinition): string[] {
    const topics = new Set(lookedUp.flatMap((view) => this.topicsBehind(view)));
    return [...topics].filter((topic) => {
      const upstream = this.upstreamOf([topic], ({ needs, tables }) => [...needs, ...tables]);
      return this.of(topic).length > 0 && !writtenTopics.some((each) => upstream.has(each));
    });
  }

  /** Returns the streams whose records a stream reads, or waits for in its lookups, directly or through other writers. */
  streamsBefore(stream: StreamDefinition): StreamDefinition[] {
    const inputsOf = ({ view, needs }: Pick<Flow, 'view' | 'needs'>): string[] => [
      ...needs,
      ...this.streams.flatMap((each) => (each.name === view ? this.awaitedByLookups(each) : [])),
    ];
    const upstream = this.upstreamOf(this.flows.filter(({ view }) => view === stream.name).flatMap(inputsOf), inputsOf);
    return this.streams.filter(({ writtenTopics }) => writtenTopics.some((each) => upstream.has(each)));
  }

  /** Returns the streams that must have sent their records before the lookups of this one. */
  streamsBeforeLookups(stream: StreamDefinition): StreamDefinition[] {
    const topics = [...stream.lookedUp.flatMap((view) => this.awaitedBy(view)), ...this.awaitedByLookups(stream)];
    const upstream = this.upstreamOf(topics, ({ needs }) => needs);
    return this.streams.filter(({ writtenTopics }) => writtenTopics.some((each) => upstream.has(each)));
  }

  /** Returns these topics, and all from which a way leads to them. */
  private upstreamOf(topics: readonly string[], inputsOf: (flow: Flow) => readonly string[]): Set<string> {
    const upstream = new Set(topics);
    for (const topic of upstream)
      for (const flow of this.flows) if (flow.target === topic) for (const each of inputsOf(flow)) upstream.add(each);
    return upstream;
  }

  private check({ kind, view, target, needs, wrong }: Flow): void {
    const other = this.flows.find((flow) => flow.target === target && flow.view !== view && flow.kind === 'publisher');
    if (other !== undefined) throw wrong(`view ${other.view} publishes to ${target}${kind === 'stream' ? '' : ' too'}`);
    if (this.upstreamOf(needs, (flow) => flow.needs).has(target))
      throw wrong(`it would read what it ${kind === 'stream' ? 'sends' : 'publishes'} to ${target}`);
  }

  /** Whether a stream leads to the topic, directly or through views with `publishTo`. */
  isBehindStream(topic: string): boolean {
    return this.flows.some(
      ({ kind, target, needs }) =>
        target === topic && (kind === 'stream' || needs.some((each) => this.isBehindStream(each))),
    );
  }

  of(topic: string): TopicWriter[] {
    const writers = this.flows.filter(({ target }) => target === topic);
    return writers.filter(({ view }, at) => writers.findIndex((other) => other.view === view) === at);
  }
}
