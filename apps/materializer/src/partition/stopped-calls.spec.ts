import { describe, expect, test } from '@jest/globals';
import { LEVEL_OF, NO_OFFSET, revealed } from '#kernel';
import { Apply, Overrun, View, count, encodeDiscard, encodeReplay, events, expiring, stoppedCallOf } from '#views';
import type { Projection, ViewDeclaration, ViewEvent } from '#views';
import { batchIsStart } from '#wire';
import { World, errorOf, event } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

/** Throws what the boundary throws for a call that the watchdog has stopped. */
const hangIf = (hangs: boolean): void => {
  if (hangs) throw new Overrun('a function did not return');
};

const countsOf = ({ isSlow = true, onError = 'dead-letter' as 'halt' | 'dead-letter', version = 1 } = {}) => {
  @View({ topic: 'events', name: 'counts', version, onError })
  class Counts {
    @Apply()
    add(before: number | null, { type }: ViewEvent): number {
      hangIf(isSlow && type === 'slow');
      return type === 'nan' ? NaN : (before ?? 0) + 1;
    }
  }
  return Counts;
};

class Hosts extends World {
  constructor() {
    super([
      { name: 'events', partitions: 1 },
      { name: 'out', partitions: 1 },
    ]);
  }

  async start(view: ViewDeclaration): Promise<ViewHost> {
    const host = this.host([view]);
    await this.time.advance(100);
    return host;
  }

  async write(...types: string[]): Promise<void> {
    await this.append(0, ...types.map((type) => event('k', '{}', type)));
    await this.time.advance(100);
  }

  async skip(host: ViewHost): Promise<void> {
    const { definition, halt } = projectionOf(host);
    const { name: view, version } = definition;
    await this.append(0, encodeDiscard({ topic: 'events', view, version, ...stoppedCallOf(halt!)! }));
    await this.time.advance(3000);
  }

  get switches(): number {
    return this.log.cluster.log('events', 0).batches.filter((batch) => batchIsStart(batch)).length;
  }
}

const projectionOf = ({ hosted }: ViewHost): Projection =>
  [...hosted.values()].find(({ definition }) => definition !== null)!.partitions[0]!.projection!;
const skippedOf = (host: ViewHost) => projectionOf(host).parkedEvents({ after: NO_OFFSET, limit: 10 }).events;

describe('a call that was stopped', () => {
  test.each(['dead-letter', 'halt'] as const)(
    'halts a view with onError %s until it is skipped, and is then listed',
    async (onError) => {
      const world = new Hosts();
      const host = await world.start(countsOf({ onError }));
      await world.write('good', 'slow', 'good');
      const { code, message } = await errorOf(world.get(host, 'k'));
      expect([code, skippedOf(host)]).toEqual(['view-halted', []]);
      expect(revealed(message)).toMatch(
        /a function did not return, for key "k"\. .* offset \d+: tideline view skip counts$/,
      );
      await world.skip(host);
      expect(await world.get(host, 'k')).toBe(2);
      expect(skippedOf(host)).toMatchObject([
        { type: 'slow', error: expect.stringContaining('an operator has skipped it') },
      ]);
    },
  );

  test('is skipped too by a host that has finished it, and by one that comes later, however often it is skipped', async () => {
    const world = new Hosts();
    const [slow, fast] = [await world.start(countsOf()), await world.start(countsOf({ isSlow: false }))];
    await world.write('good', 'slow', 'good');
    expect(await world.get(fast, 'k')).toBe(3);
    const skip = encodeDiscard({
      topic: 'events',
      view: 'counts',
      version: 1,
      ...stoppedCallOf(projectionOf(slow).halt!)!,
    });
    await world.append(0, skip, skip);
    const hosts = [slow, fast, await world.start(countsOf()), await world.start(countsOf({ isSlow: false }))];
    await world.time.advance(5000);
    for (const host of hosts) expect([await world.get(host, 'k'), skippedOf(host).length]).toEqual([2, 1]);
    expect(new Set(hosts.map((host) => projectionOf(host).map.digest)).size).toBe(1);
  });

  test('stays listed through a replay with the same code, is applied by one with mended code, and concerns no later version', async () => {
    const world = new Hosts();
    const host = await world.start(countsOf());
    await world.write('slow', 'good');
    await world.skip(host);
    await world.append(0, encodeReplay({ view: 'counts', offset: null }));
    expect([await world.get(host, 'k'), skippedOf(host)[0].attempts]).toEqual([1, 2]);
    for (const version of [1, 2]) {
      const mended = await world.start(countsOf({ isSlow: false, version }));
      await world.time.advance(5000);
      expect([await world.get(mended, 'k'), skippedOf(mended)]).toEqual([2, []]);
    }
  });

  test('halts an aggregate of events, and adds nothing to it', async () => {
    const world = new Hosts();
    const rows = events('events').filter((_value, { type }) => (hangIf(type === 'slow'), true));
    const host = await world.start(rows.aggregate({ rows: count() }).view({ name: 'counts', version: 1 }));
    await world.write('good', 'slow', 'good');
    await world.skip(host);
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    const read = host.reader.get({ view: 'counts', partition: 0, key: Buffer.from('all'), at, timeoutMs: 5000 });
    expect(String((await world.time.until(read)).entry!.value)).toBe('{"rows":2}');
  });

  test("halts a stream at one key's timer, and a skip spares the timers beside it", async () => {
    const world = new Hosts();
    const timers = events('events').fold<number, string>({
      initial: 0,
      on: () => expiring(1, 1000),
      expired: (_state, { key, emit }) => (hangIf(key === 'b'), emit(key), null),
    });
    const host = await world.start(timers.to('out', { name: 'timers', version: 1 }));
    await world.append(0, ...['a', 'b', 'c'].map((key) => event(key, '{}')));
    // The events have old timestamps, so the timers run when the history is over.
    await world.time.advance(12_000);
    expect(revealed(projectionOf(host).halt!.reason)).toContain('for key "b"');
    await world.skip(host);
    const { view } = host.hosted.partition('out', 0);
    const sent = ['a', 'b', 'c'].map((key) => view.get(Buffer.from(key), view.logTime));
    expect(sent.map((entry) => entry !== null)).toEqual([true, false, true]);
    expect(skippedOf(host).map(({ key }) => String(key))).toEqual(['b']);
  });
});

describe('a state that JSON loses', () => {
  test('is stored as 0.4.0 stores it until the level rises, and from one offset on is skipped by all hosts', async () => {
    const world = new Hosts();
    world.level = LEVEL_OF.boundary - 1;
    const hosts = [await world.start(countsOf()), await world.start(countsOf())];
    await world.write('good', 'nan', 'good');
    expect([await world.get(hosts[0], 'k'), world.switches]).toEqual([1, 0]);
    expect([...projectionOf(hosts[0]).definition.boundary.mistakes.keys()]).toEqual(['lost']);
    world.level = LEVEL_OF.boundary;
    await world.time.advance(2000);
    await world.write('nan', 'good');
    hosts.push(await world.start(countsOf()));
    for (const host of hosts) expect([await world.get(host, 'k'), skippedOf(host).length]).toEqual([2, 1]);
    expect([new Set(hosts.map((host) => projectionOf(host).map.digest)).size, world.switches]).toEqual([1, 1]);
  });

  test.each([
    ['is built anew if an event has failed', 'nan', false],
    ['keeps its view if none has', 'good', true],
  ])('a host that has begun with the new rule, and then meets a switch, %s', async (_what, type, isKept) => {
    const world = new Hosts();
    await world.write('good', type, 'good');
    const early = await world.start(countsOf());
    const before = projectionOf(early);
    world.level = LEVEL_OF.boundary - 1;
    const late = await world.start(countsOf());
    world.level = LEVEL_OF.boundary;
    await world.time.advance(5000);
    expect([projectionOf(early) === before, projectionOf(early).map.digest]).toEqual([
      isKept,
      projectionOf(late).map.digest,
    ]);
  });
});
