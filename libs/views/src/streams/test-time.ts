import { ControlKind, RETRY_MS_AFTER, encodeControlBatch, encodeMark, encodeOutage, encodeTimeNote } from '#wire';
import type { TimeMode } from '#wire';
import type { ViewEvent } from '../projection/view-event.js';
import { OLD_MS, PUNCTUAL_MS } from './partition-time.js';
import { presentOfQuiet, spanOf, type Arrival } from './quiet-partitions.js';
import { timeOfEvent } from './record-times.js';
import { StreamGraph } from './stream-graph.js';
import { TEST_BOOKMARK, type TestStream } from './test-stream.js';
import type { TopicWriters } from './topic-writers.js';

/** No append of a test is on its way, so a history ends this soon after its first recent event. */
const QUIET_MS = 2_000;

/** Gives the streams of `testViews` the time notes and marks that the hosts of a cluster would append. */
export class TestTime {
  private readonly graph: StreamGraph;
  /** Each stream comes after those that write its source, or a table that it waits for. */
  private readonly streams: readonly TestStream[];
  /** The last appends to each topic, while some stream reads a history. */
  private readonly appended = new Map<string, Arrival[]>();
  /** The end of the last outage. */
  private healthySince = 0;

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
    for (const { definition, projection } of streams) {
      projection.beginOwnTime({ ...graph.settingsOf(definition), knowsFastClocks: true });
      if (graph.into(definition.topic).length > 0)
        projection.clock!.meetNote({ mode: 'marks', time: 0, followsFirstRule: false });
    }
  }

  noteEvent(topic: string, event: ViewEvent): void {
    if (this.inHistory.length === 0) return;
    const { logTime } = event;
    const timestamp = timeOfEvent(this.graph.declarationOf(topic), event);
    if (timestamp === null) return;
    const keptMs = 2 * (this.chainDelayMsOf(topic) + OLD_MS);
    const kept = (this.appended.get(topic) ?? []).filter((each) => logTime - each.logTime < keptMs);
    const same = kept.at(-1)?.logTime === logTime ? kept.pop()! : null;
    const span = spanOf(same === null || same.isWrong ? [timestamp] : [same.earliest, same.latest, timestamp], logTime);
    this.appended.set(topic, [...kept, { partition: topic, delayMs: this.graph.delayMsOf(topic), ...span }]);
  }

  /** Tells every stream of an outage that has ended now, as the leader of its source would. */
  meetOutage(lastedMs: number, now: number): void {
    this.healthySince = now;
    const outage = encodeOutage({ retryMs: RETRY_MS_AFTER.restart, lastedMs });
    for (const stream of this.streams) this.apply(stream, encodeControlBatch(ControlKind.TimeRecord, outage, now));
  }

  /** Returns the first time after `now` at which a timer or a waiting event may be due, or a history may end. */
  nextDue(now: number): number {
    const timers = this.streams.map(
      (stream) => stream.projection.nextDue + this.graph.delayMsUpTo(stream.definition.topic),
    );
    const ends = (this.inHistory.length > 0 ? [...this.appended] : []).flatMap(([topic, arrivals]) =>
      [PUNCTUAL_MS, QUIET_MS, this.chainDelayMsOf(topic) + OLD_MS].flatMap((ms) =>
        arrivals.map(({ logTime }) => logTime + ms),
      ),
    );
    const resumes = this.streams.map(({ projection }) => projection.clock!.heldUntil);
    return [...timers, ...ends, ...resumes].reduce(
      (first, time) => (time > now ? Math.min(first, time) : first),
      Infinity,
    );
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
    const { clock, nextDue: due } = stream.projection;
    if (clock!.mode === 'live' && due <= clock!.watermarkAt(now)) this.note(stream, 'live');
    if (clock!.mode !== 'marks') return;
    const { topic } = stream.definition;
    const before = this.before(topic, now);
    if (due >= before) return;
    this.apply(stream, encodeMark({ before, delays: this.graph.delaysIn(topic) }, TEST_BOOKMARK.sequence));
  }

  /** Moves the time of a history past the events that wait, as a node does while a default read or a lookup waits. */
  release(now: number, streams = this.streams, isAwaited: (stream: TestStream) => boolean = () => true): void {
    for (const { definition, projection } of streams.filter(isAwaited)) {
      if (projection.waiting.events === 0 || this.graph.delayMsUpTo(definition.topic) > 0) continue;
      const time = projection.waiting.latestUpTo(Infinity);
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
      clock!.mode === 'marks'
        ? this.before(definition.topic, now)
        : (clock!.mode === 'live' ? clock!.watermarkAt(now) : clock!.time) + 1,
    );
    return Math.min(...times, now + 1 - this.graph.delayMsOf(topic));
  }

  /** A chain that has never had an event can still get a history. */
  private isOver({ definition }: TestStream, now: number): boolean {
    const arrivals = this.graph.firstTopicsWith(definition.topic).flatMap((topic) => this.appended.get(topic) ?? []);
    const { healthySince } = this;
    const delayMs = this.chainDelayMsOf(definition.topic);
    return (
      arrivals.length > 0 && presentOfQuiet({ arrivals, now, healthySince, delayMs, quietMs: QUIET_MS }) === 'live'
    );
  }

  private chainDelayMsOf(topic: string): number {
    return Math.max(0, ...this.graph.firstTopicsWith(topic).map((each) => this.graph.delayMsOf(each)));
  }

  private note(stream: TestStream, mode: TimeMode, time = 0): void {
    const note = { mode, time, followsFirstRule: false };
    this.apply(stream, encodeTimeNote(stream.definition.name, note, TEST_BOOKMARK.sequence));
  }
}
