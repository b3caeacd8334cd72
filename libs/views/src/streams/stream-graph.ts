import type { Delays, TimeSettings } from '#wire';
import type { DeclaredTopic } from '../topics/topic.js';
import { NO_DELAYS } from './stream-clock.js';
import type { StreamDefinition } from './stream-definition.js';

/** Tells how the declared streams, in all their versions, lead from topic to topic. They form no circle. */
export class StreamGraph {
  /** The node's declarations, which count before those that the streams were given. A stream may name its source by a text. */
  declared: { readonly byName: ReadonlyMap<string, DeclaredTopic> } | undefined;
  private readonly givenTopics: ReadonlyMap<string, DeclaredTopic>;
  private readonly beforeStates = new Set<string>();

  constructor(private readonly streams: readonly StreamDefinition[]) {
    this.givenTopics = new Map(
      streams.flatMap(({ declaredTopics }) => declaredTopics.map((each) => [each.name, each])),
    );
    for (const { topic, isStateless } of streams) if (!isStateless) this.beforeStates.add(topic);
    for (const topic of this.beforeStates) for (const stream of this.into(topic)) this.beforeStates.add(stream.topic);
  }

  /** Returns the streams that write the topic. */
  into(topic: string): StreamDefinition[] {
    return this.streams.filter(({ target }) => target === topic);
  }

  /** Returns the streams whose records reach the topic, directly or through other streams. */
  streamsBefore(topic: string): StreamDefinition[] {
    const before = new Set(this.into(topic));
    for (const stream of before) for (const each of this.into(stream.topic)) before.add(each);
    return [...before];
  }

  /** Whether a stream with a state reads the topic, directly or through other streams. Its writers must then tell their time. */
  leadsToState(topic: string): boolean {
    return this.beforeStates.has(topic);
  }

  /** Returns the *first topics*, which no stream writes, whose events meet those of this topic on their way to a state. */
  firstTopicsWith(topic: string): string[] {
    const topics = new Set([topic]);
    for (const each of topics)
      for (const { topic: source, target } of this.streams)
        if ((source === each || target === each) && this.leadsToState(target)) topics.add(source).add(target);
    return [...topics].filter((each) => this.into(each).length === 0).sort();
  }

  /** Returns the topic's `delayMs`, or 0. */
  delayMsOf(topic: string): number {
    return this.declarationOf(topic)?.delayMs ?? 0;
  }

  declarationOf(topic: string): DeclaredTopic | undefined {
    return this.declared?.byName.get(topic) ?? this.givenTopics.get(topic);
  }

  /** Returns the greatest `delayMs` of the topic and those before it. A stream that reads the topic is that far behind the clock. */
  delayMsUpTo(topic: string): number {
    return Math.max(this.delayMsOf(topic), ...this.into(topic).map((stream) => this.delayMsUpTo(stream.topic)));
  }

  /** Returns the settings of a stream whose source follows no other system. */
  settingsOf({ topic, target, isStateless }: StreamDefinition): TimeSettings {
    const before = this.streamsBefore(topic);
    const topics = [topic, ...before.map((stream) => stream.topic)];
    return {
      delayMs: this.delayMsOf(topic),
      isExact: topics.every((each) => this.into(each).length > 0 || this.delayMsOf(each) > 0),
      isRestamped: before.some(({ restamps }) => restamps),
      hasValues: this.declarationOf(topic)?.kind === 'values',
      followsCommits: false,
      reachesState: !isStateless || this.leadsToState(target),
    };
  }

  /** Returns the delays with which the streams before the topic send its records. */
  delaysIn(topic: string): Delays {
    const all = this.into(topic).map((stream) => stream.delaysAfter(this.delaysIn(stream.topic)));
    if (all.length === 0) return NO_DELAYS;
    return { minMs: Math.min(...all.map(({ minMs }) => minMs)), maxMs: Math.max(...all.map(({ maxMs }) => maxMs)) };
  }
}
