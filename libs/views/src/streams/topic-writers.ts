import type { TidelineError } from '#kernel';
import { wrongView } from '../derived/chain-checks.js';
import type { DerivedPlan } from '../derived/plan.js';
import { wrongStream } from './stream-checks.js';
import type { StreamDefinition } from './stream-definition.js';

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
  readonly wrong: (problem: string) => TidelineError;
}

const topicsOf = ({ sources }: DerivedPlan): string[] => sources.map(({ view, topic }) => topic ?? view);

/** Knows which streams and derived views append to each topic. They form no circle, so a read can wait for all that are upstream. */
export class TopicWriters {
  private readonly flows: readonly Flow[];

  /** @throws TidelineError `bad-option` */
  constructor(
    private readonly streams: readonly StreamDefinition[],
    private readonly plans: readonly DerivedPlan[],
  ) {
    const ofStreams = streams.map((stream): Flow => ({
      kind: 'stream',
      view: stream.name,
      source: stream.topic,
      isPartitioned: true,
      target: stream.target,
      needs: [stream.topic, ...stream.lookedUp.flatMap((view) => this.awaitedBy(view))],
      wrong: (problem) => wrongStream(stream.stream.options.name, problem),
    }));
    const ofViews = plans.flatMap((plan): Flow | [] => {
      const { publishTo: target, isPartitioned, definition } = plan;
      const [view, source] = [definition.name, topicsOf(plan)[0]];
      const wrong = (problem: string): TidelineError => wrongView(view, problem);
      if (target === null) return [];
      return { kind: 'publisher', view, source, isPartitioned, target, needs: this.awaitedBy(view), wrong };
    });
    this.flows = [...ofViews, ...ofStreams];
    for (const flow of this.flows) this.check(flow);
  }

  /** Returns the topics whose writers a default read of this view waits for. A stream's states wait whenever its records do. */
  private awaitedBy(view: string): string[] {
    const plans = this.plans.filter(({ definition }) => definition.name === view);
    const names = [view, ...plans.flatMap(({ sources }) => sources.map((source) => source.view))];
    return [
      ...plans.flatMap(topicsOf),
      ...this.streams.flatMap(({ name, target }) => (names.includes(name) ? target : [])),
    ];
  }

  private check({ kind, view, target, needs, wrong }: Flow): void {
    const other = this.flows.find((flow) => flow.target === target && flow.view !== view && flow.kind === 'publisher');
    if (other !== undefined) throw wrong(`view ${other.view} publishes to ${target}${kind === 'stream' ? '' : ' too'}`);
    const upstream = new Set(needs);
    for (const topic of upstream)
      for (const flow of this.flows) if (flow.target === topic) for (const each of flow.needs) upstream.add(each);
    if (upstream.has(target))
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
