import { expect, test } from '@jest/globals';
import { revealed, withheld } from '#kernel';
import { STATE_BYTES_MAX, count, events } from '#views';
import { encodeBatch, type NodeProblem } from '#wire';
import { StreamProblemLog, streamProblems } from './stream-problems.js';
import { World, event } from './testing/projection-world.js';
import type { ViewHost } from './view-host.js';

const MINUTE_MS = 60_000;
const windows = events('events')
  .finalWindows({ sizeMs: 1000 }, { n: count() })
  .to('out', { name: 'windows', version: 1 });

class LateWorld extends World {
  constructor() {
    super([
      { name: 'events', partitions: 2 },
      { name: 'out', partitions: 1 },
    ]);
  }

  /** Appends an event of now, and one of a minute ago with the same key. */
  async appendLate(partition: number, key: string): Promise<void> {
    for (const agoMs of [0, MINUTE_MS]) {
      const batch = encodeBatch([{ ...event(key, '{}'), timestamp: this.time.wallMs() - agoMs }], { createTime: 0 });
      await this.time.until(this.log.append({ topic: 'events', partition }, batch));
    }
    await this.time.advance(1000);
  }

  /** The wall clock jumps, which spares the hosts' polls. */
  async passMinutes(minutes: number): Promise<void> {
    await this.time.advance(1000);
    this.time.wallOffsetMs += minutes * MINUTE_MS - 2000;
    await this.time.advance(1000);
  }

  async problemsOf(host: ViewHost): Promise<NodeProblem[]> {
    return streamProblems(await host.reader.projections(), host.streams.writers);
  }
}

test('a stream has one problem for an hour, with its last late event, whose key needs the right to the source', async () => {
  const world = new LateWorld();
  const host = world.host([windows]);
  await world.passMinutes(2);
  expect(await world.problemsOf(host)).toEqual([]);
  await world.appendLate(0, 'ann');
  await world.appendLate(1, 'a "b"\n');
  const [problem, ...others] = await world.problemsOf(host);
  expect([problem.code, others, host.hosted.problems]).toEqual(['view-late-events', [], []]);
  expect(revealed(problem.detail)).toMatch(
    /^view stream\.windows .* 1:\d+ of topic events, with key "a \\"b\\"\\n".* delay was 600\d\d ms.* delayMs: 120000 on topic events;.* late-events stream\.windows$/,
  );
  expect(withheld(problem.detail)).toContain('with key "[only for readers of events]"');
  await world.passMinutes(59);
  expect(await world.problemsOf(host)).toHaveLength(1);
  await world.passMinutes(1);
  expect([await world.problemsOf(host), (await world.described(host)).stream]).toMatchObject([
    [],
    { lateEvents: 2, lastLate: { partition: 1, isRecent: false } },
  ]);
});

test('the advice for a timestamp that is far ahead names the clocks, and no delayMs', async () => {
  const world = new LateWorld();
  const host = world.host([windows]);
  await world.passMinutes(2);
  const ahead = { ...event('ann', '{}'), timestamp: world.time.wallMs() + 60 * MINUTE_MS };
  await world.time.until(world.log.append({ topic: 'events', partition: 0 }, encodeBatch([ahead], { createTime: 0 })));
  await world.time.advance(2000);
  const [{ detail }] = await world.problemsOf(host);
  expect(detail).toMatch(
    /Timestamps were up to 3\d{6} ms ahead of their append.* as of their append.* the producer's clock.* lateTo/,
  );
  expect(detail).not.toContain('delayMs');
});

test('the advice says what a delayMs costs, what to do about a few very late events, and when the report ends', async () => {
  const world = new LateWorld();
  const host = world.host([windows]);
  await world.passMinutes(2);
  await world.appendLate(0, 'ann');
  const [view] = await host.reader.projections();
  const adviceFor = (coveringMs: number | null, topics: string[]): string => {
    const stream = { ...view.stream!, lateDelay: { measuredMs: 1, coveringMs, topics } };
    return streamProblems([{ ...view, stream }], host.streams.writers)[0].detail;
  };
  expect(adviceFor(2000, ['events'])).toMatch(/wait in memory for that long.* a smaller delayMs.* lateTo/);
  expect(adviceFor(null, ['events'])).toMatch(/clock may be wrong.* a delayMs that covers the others.* lateTo/);
  expect(adviceFor(2000, [])).toContain('This report ends an hour after the last late event');
});

test('a key at its limit is a problem while its event is listed, and the description counts its other events', async () => {
  const world = new LateWorld();
  const hoard = events('events')
    .fold({ initial: '', on: () => 'x'.repeat(STATE_BYTES_MAX) })
    .to('out', { name: 'hoard', version: 1 });
  const host = world.host([hoard]);
  await world.passMinutes(2);
  await world.appendLate(0, 'ann');
  await world.appendLate(1, 'bob');
  expect([await world.problemsOf(host), (await world.described(host)).stream!.fullKeys]).toMatchObject([
    [{ code: 'view-key-full', detail: expect.stringContaining('tideline view dead-letters stream.hoard') }],
    { keys: 2, events: 4 },
  ]);
});

test('the hour of an old log begins with its replay, and a restart neither ends nor renews it', async () => {
  const world = new LateWorld();
  await world.passMinutes(2);
  await world.appendLate(0, 'ann');
  await world.passMinutes(120);
  const first = world.host([windows]);
  await world.passMinutes(30);
  expect(await world.problemsOf(first)).toHaveLength(1);
  await world.time.until(first.finish(5000));
  first.close();
  const second = world.host([windows]);
  await world.passMinutes(1);
  expect(await world.problemsOf(second)).toHaveLength(1);
  await world.passMinutes(30);
  expect(await world.problemsOf(second)).toEqual([]);
});

test('a stream that has stood still names the late events that it counts when it goes on', async () => {
  const world = new LateWorld();
  const first = world.host([windows]);
  await world.passMinutes(2);
  await world.time.until(first.finish(5000));
  first.close();
  await world.appendLate(0, 'ann');
  await world.passMinutes(120);
  const second = world.host([windows]);
  await world.time.advance(1000);
  expect(await world.problemsOf(second)).toHaveLength(1);
});

test('a problem is logged once, and again only after it has been gone for ten minutes', () => {
  let nowMs = 0;
  const lines: string[] = [];
  const log = new StreamProblemLog({ monotonicMs: () => nowMs, wallMs: () => nowMs }, (line) => lines.push(line));
  for (const minute of [0, 9, 18, 28]) {
    nowMs = minute * MINUTE_MS;
    log.note([{ code: 'view-waiting', view: 'stream.a', detail: `at ${minute}` }]);
  }
  expect(lines).toEqual(['at 0', 'at 28']);
});
