import { encodeMark, encodeTimeNote, type TimeMode } from '#wire';
import type { ViewEvent } from '../projection/view-event.js';
import { SETTLING_MS, hasReachedPresent } from './history-end.js';
import { OLD_MS } from './stream-clock.js';
import { StreamGraph } from './stream-graph.js';
import { TEST_BOOKMARK, type TestStream } from './test-stream.js';
import type { TopicWriters } from './topic-writers.js';

/** The events of one millisecond in a first topic. */
interface Appended {
  readonly logTime: number;
  lagMs: number;
}

/** Gives the streams of `testViews` the time notes and marks that the hosts of a cluster would append. */
export class TestTime {
  private readonly graph: StreamGraph;
  /** Each stream comes after those that write its source, or a table that it waits for. */
  private readonly streams: readonly TestStream[];
  /** The last appends to each topic, while some stream reads a history. */
  private readonly appended = new Map<string, Appended[]>();

  /** `apply` gives a control batch to one stream, and `lookUp` runs its lookups. Both append the records that follow. */
  constructor(
    streams: readonly TestStream[],
    private readonly writers: TopicWriters,
    private readonly apply: (stream: TestStream, batch: Buffer) => void,
    private readonly lookUp: (stream: TestStream) => void,
  ) {
    const graph = (this.graph = new StreamGraph(streams.map(({ definition }) => definition)));
    const depths = new Map(streams.map((stream) => [stream, writers.streamsBefore(stream.definition).length]));
    this.streams = streams.toSorted((a, b) => depths.get(a)! - depths.get(b)!);
    for (const { definition, projection } of streams)
      if (graph.into(definition.topic).length > 0)
        projection.clock!.meetNote({ mode: 'marks', time: 0, followsFirstRule: false });
  }

  noteEvent(topic: string, { logTime, timestamp }: ViewEvent): void {
    const recent = (this.appended.get(topic) ?? []).filter((each) => logTime - each.logTime < OLD_MS);
    if (recent.at(-1)?.logTime !== logTime) recent.push({ logTime, lagMs: 0 });
    recent.at(-1)!.lagMs = Math.max(recent.at(-1)!.lagMs, logTime - timestamp);
    if (this.inHistory.length > 0) this.appended.set(topic, recent);
  }

  /** Returns the first time after `now` at which a timer may be due, or a history may end. */
  nextDue(now: number): number {
    const timers = this.streams.map(({ projection }) => projection.map.nextExpiry() ?? Infinity);
    const appended = this.inHistory.length > 0 ? [...this.appended.values()].flat() : [];
    const ends = appended.flatMap(({ logTime }) => [logTime + SETTLING_MS, logTime + OLD_MS]);
    return [...timers, ...ends].reduce((first, time) => (time > now ? Math.min(first, time) : first), Infinity);
  }

  /** Applies the events, and runs the timers and lookups, whose time has come. `streams` are the first ones in their order. */
  pass(now: number, streams = this.streams): void {
    for (const stream of this.inHistory) if (this.isOver(stream, now)) this.note(stream, 'live');
    for (const [i, stream] of streams.entries()) {
      this.passOne(stream, now);
      if (!stream.awaitsRows) continue;
      const awaited = this.writers.streamsBeforeLookups(stream.definition);
      this.release(now, streams.slice(0, i), (each) => awaited.includes(each.definition));
      this.lookUp(stream);
    }
  }

  private passOne(stream: TestStream, now: number): void {
    const { clock, map, waiting } = stream.projection;
    const due = Math.min(map.nextExpiry() ?? Infinity, waiting.earliest);
    if (clock!.mode === 'live' && due <= now) this.note(stream, 'live');
    if (clock!.mode !== 'marks') return;
    const { topic } = stream.definition;
    const before = this.before(topic, now);
    if (due >= before) return;
    this.apply(stream, encodeMark({ before, delays: this.graph.delaysIn(topic) }, TEST_BOOKMARK.sequence));
  }

  /** Moves the time of a history past the events that wait, as a default read or a lookup does. */
  release(now: number, streams = this.streams, isAwaited: (stream: TestStream) => boolean = () => true): void {
    for (const { definition, projection } of streams.filter(isAwaited)) {
      if (projection.waiting.events === 0) continue;
      const time = projection.waiting.latestUpTo(Infinity) + 1;
      const topics = this.graph.firstTopicsWith(definition.topic);
      for (const stream of this.inHistory)
        if (topics.includes(stream.definition.topic)) this.note(stream, 'history', time);
      this.pass(now, streams);
    }
  }

  private get inHistory(): TestStream[] {
    return this.streams.filter(({ projection }) => projection.clock!.mode === 'history');
  }

  /** Returns the time before which the streams have sent all records of the topic. The earlier streams must have passed `now`. */
  private before(topic: string, now: number): number {
    const writers = this.streams.filter(({ definition }) => definition.target === topic);
    const times = writers.map(({ definition, projection: { clock } }) =>
      clock!.mode === 'marks' ? this.before(definition.topic, now) : clock!.mode === 'live' ? now + 1 : clock!.time,
    );
    return Math.min(...times);
  }

  /** A chain that has never had an event can still get a history. */
  private isOver({ definition }: TestStream, now: number): boolean {
    const all = this.graph.firstTopicsWith(definition.topic).flatMap((topic) => this.appended.get(topic) ?? []);
    const arrivals = all.map(({ logTime, lagMs }) => ({ ageMs: now - logTime, lagMs }));
    const recent = arrivals.filter(({ ageMs }) => ageMs < OLD_MS);
    return all.length > 0 && (recent.length === 0 || hasReachedPresent(recent));
  }

  private note(stream: TestStream, mode: TimeMode, time = 0): void {
    const note = { mode, time, followsFirstRule: false };
    this.apply(stream, encodeTimeNote(stream.definition.name, note, TEST_BOOKMARK.sequence));
  }
}
