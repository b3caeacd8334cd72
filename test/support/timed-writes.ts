import type { TidelineClient } from '#client';
import { NO_OFFSET, asOffset, partitionOf } from '#kernel';
import { PlannedViews, StreamDefinition, testViews, viewDefinitionOf, type ViewDeclaration } from '#views';
import { Stream, type DerivedView } from '#views/package';
import { decodeFrom, encodeBatch } from '#wire';
import { World } from '../../apps/materializer/src/testing/projection-world.js';
import type { ViewHost } from '../../apps/materializer/src/view-host.js';

/* Runs the same writes through the same views in several ways, which must all give the same results. */

export const PARTITIONS = 4;
const READ_MS_MAX = 30_000;
/** Hosts that are added to a log have read it within this time, and have noticed that it is quiet. */
const REPLAY_MS = 30_000;
/** A host sees this much of a longer pause. The clock jumps over the rest, as when a machine sleeps. */
const PAUSE_MS_MAX = 150;

/** A record whose timestamp is `at`. */
export interface TimedWrite {
  readonly at: number;
  readonly topic: string;
  readonly key: string;
  /** Absent for a row of a table. */
  readonly type?: string;
  readonly value: unknown;
}

export interface Story {
  readonly views: readonly ViewDeclaration[];
  /** In the order of their times. */
  readonly writes: readonly TimedWrite[];
  /** The time at which the results are read. */
  readonly end: number;
}

export interface Sent {
  readonly key: string | null;
  readonly value: any;
}

export interface Results {
  /** Returns the records in the stream's topic. Those of one key are in their order. */
  records(stream: Stream<any>): Promise<Sent[]>;
  /** Returns the rows of a view that is not partitioned. */
  rows(view: DerivedView<any>): Promise<object[]>;
  /** Returns the names of the streams that have skipped an event or counted a late one. */
  troubled(): Promise<string[]>;
}

/** Returns the write as a client appends it. */
export const recordOf = ({ at, key, type, value }: TimedWrite) => ({
  key,
  value: JSON.stringify(value),
  timestamp: at,
  ...(type !== undefined && { type }),
});

/** Returns the records of a node's topic, whose values are JSON. */
export const sentTo = async (client: TidelineClient, topic: string): Promise<(Sent & { timestamp: number })[]> => {
  const all = [];
  for (const { partition } of (await client.describeTopic(topic)).partitions) {
    const { lastOffset } = await client.extent(topic, partition);
    for (let from = 0; from <= lastOffset;) {
      const { records, nextOffset } = await client.fetch(topic, { partition, from });
      for (const { key, value, timestamp } of records)
        all.push({ key: key && key.toString(), value: JSON.parse(String(value)), timestamp });
      from = nextOffset;
    }
  }
  return all;
};

const streamsAmong = (views: readonly ViewDeclaration[]): StreamDefinition[] =>
  new PlannedViews(views.map((view) => viewDefinitionOf(view))).projections.filter(
    (each) => each instanceof StreamDefinition,
  );

/** A real host of the story's views over a log in memory, in virtual time. */
export class HostedStory extends World implements Results {
  running: ViewHost | null = null;

  constructor(private readonly story: Story) {
    const names = [
      ...story.writes.map(({ topic }) => topic),
      ...streamsAmong(story.views).flatMap(({ topic, target }) => [topic, target]),
    ];
    const tables = new Set(story.writes.flatMap(({ topic, type }) => (type === undefined ? topic : [])));
    const viewOf = (name: string) => (tables.has(name) ? {} : ({ kind: 'none' } as const));
    super([...new Set(names)].map((name) => ({ name, partitions: PARTITIONS, view: viewOf(name) })));
    this.time.wallOffsetMs = story.writes[0].at - PAUSE_MS_MAX - this.time.wallMs();
  }

  start(): void {
    this.running = this.host(this.story.views);
  }

  async goTo(at: number): Promise<void> {
    await this.time.advance(Math.min(at - this.time.wallMs(), PAUSE_MS_MAX));
    this.time.wallOffsetMs += at - this.time.wallMs();
  }

  /** Appends one batch. All of its writes must have the same topic and key. */
  async write(...writes: readonly TimedWrite[]): Promise<void> {
    const [{ at, topic, key: text }] = writes;
    const key = Buffer.from(text);
    const records = writes.map(recordOf).map((record) => ({ ...record, key, value: Buffer.from(record.value) }));
    const target = { topic, partition: partitionOf(key, PARTITIONS) };
    await this.time.until(this.log.append(target, encodeBatch(records, { createTime: at })));
  }

  /** Appends each record at its time. */
  async play(): Promise<void> {
    for (const write of this.story.writes) {
      await this.goTo(write.at);
      await this.write(write);
    }
  }

  /** No read has asked the streams for anything by then, so they have sent their records unprompted. */
  async finish(): Promise<this> {
    await this.goTo(Math.max(this.story.end, this.time.wallMs()));
    // A barrier brings a partition's log time up to the clock, which has jumped.
    for (const { name: topic } of this.log.topics)
      for (let partition = 0; partition < PARTITIONS; partition++)
        await this.time.until(this.log.barrier({ topic, partition }));
    await this.time.advance(REPLAY_MS);
    return this;
  }

  async records({ stream }: Stream<unknown>): Promise<Sent[]> {
    const topic = new StreamDefinition(stream).target;
    const sent: Sent[] = [];
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const fetched = this.log.fetch({ topic, partition }, asOffset(1), { maxBytes: 2 ** 28, maxWaitMs: 0 });
      for (const { key, value } of [...decodeFrom((await this.time.until(fetched)).batches, asOffset(1), {})].flat())
        sent.push({ key: key && key.toString(), value: JSON.parse(String(value)) });
    }
    return sent;
  }

  async rows({ name: view }: { readonly name: string }, partition = 0): Promise<object[]> {
    const all = {
      selection: { kind: 'scan', prefix: Buffer.alloc(0) } as const,
      after: null,
      limit: 2 ** 20,
      bytesMax: 2 ** 28,
      values: true,
    };
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    const scanned = this.running!.reader.page({ ...all, view, partition, at, timeoutMs: READ_MS_MAX });
    return (await this.time.until(scanned)).entries.map(({ value }) => JSON.parse(value.toString()) as object);
  }

  async troubled(): Promise<string[]> {
    const described = await this.running!.reader.projections();
    return described.flatMap(({ view, stream, deadLetters }) => (stream?.lateEvents || deadLetters ? view : []));
  }
}

/** The views run while the records arrive. */
export const live = async (story: Story): Promise<Results> => {
  const world = new HostedStory(story);
  world.start();
  await world.play();
  return world.finish();
};

/** The views are added to the log that `live` has written, at the end of the story. */
export const replayed = async (story: Story): Promise<Results> => {
  const world = new HostedStory(story);
  await world.play();
  await world.goTo(story.end);
  world.start();
  return world.finish();
};

/** The records are appended at the end of the story, one topic after the other, and then the views are added. */
export const imported = async (story: Story): Promise<Results> => {
  const world = new HostedStory(story);
  await world.goTo(story.end);
  for (const write of story.writes.toSorted((a, b) => a.topic.localeCompare(b.topic))) await world.write(write);
  world.start();
  return world.finish();
};

export const inTestViews = async ({ views, writes, end }: Story): Promise<Results> => {
  const tested = testViews(views, { now: writes[0].at });
  for (const { at, topic, ...record } of writes) tested.append(topic, { ...record, logTime: at });
  tested.advance(end - writes.at(-1)!.at);
  return {
    records: async (stream) => tested.records(stream).map(({ key, value }) => ({ key, value })),
    rows: async (view) => Object.values(tested.rows<object>(view)),
    troubled: async () =>
      streamsAmong(views).flatMap(({ name, stream }) =>
        tested.deadLetters(new Stream(stream)).length > 0 ? name : [],
      ),
  };
};
