import { afterAll, expect, jest, test } from '@jest/globals';
import { NO_OFFSET, asOffset } from '#kernel';
import { Apply, View, count, events, table, type ViewDeclaration, type ViewEvent } from '#views';
import { decodeFrom, encodeBatch } from '#wire';
import { World, event } from './testing/projection-world.js';

const BURST = 800;
const FAILURE_MS = 1;
const OTHER_WORK_MS = 80;

let failures = 0;
const checked = <Value>(value: Value): Value => {
  if (typeof value !== 'number' || value >= 0) return value;
  failures++;
  throw new RangeError('the amount is negative');
};

@View({ topic: 'events', name: 'result', version: 1 })
class Folded {
  @Apply()
  any(_state: unknown, { bytes }: ViewEvent): object {
    return { amount: checked(Number(String(bytes))) };
  }
}

const counted = (topic: string): ViewDeclaration =>
  events<number>(topic).map(checked).aggregate({ n: count() }).view({ name: 'result', version: 1 });

/** A host on which each failure takes time, and on which other work can make every turn of the event loop long. */
class BusyWorld extends World {
  private turns = 0;
  readonly clock = {
    wallMs: (): number => this.time.wallMs(),
    monotonicMs: (): number => this.time.monotonicMs() + failures * FAILURE_MS + this.turns * OTHER_WORK_MS,
  };

  constructor() {
    super(['events', 'out', 'rows'].map((name) => ({ name, partitions: 1 })));
    failures = 0;
  }

  /** Lets the turns be long until the promise is settled, and returns its duration. */
  async durationOf(promise: Promise<unknown>): Promise<number> {
    const startMs = this.clock.monotonicMs();
    let isBusy = true;
    const otherWork = (): void => {
      if (!isBusy || ++this.turns > 10 * BURST) return;
      this.time.defer(otherWork);
    };
    otherWork();
    await this.time.until(promise.finally(() => (isBusy = false)));
    return this.clock.monotonicMs() - startMs;
  }
}

afterAll(() => void jest.restoreAllMocks());

test.each<[string, ViewDeclaration[]]>([
  ['a projection', [Folded]],
  ['a view of events', [counted('events')]],
  [
    'a view of a table',
    [
      table<number>('events')
        .map((amount) => ({ amount: checked(amount) }))
        .view({ name: 'result', version: 1 }),
    ],
  ],
  ['a stream', [events<number>('events').map(checked).to('out', { name: 'copy', version: 1 }), counted('out')]],
])('on a busy host, a burst of bad events in %s gets a third of the time while a read waits', async (_, views) => {
  const world = new BusyWorld();
  const host = world.host(views, world.clock);
  await world.time.advance(3000);
  const read = async (): Promise<unknown> => {
    const target = { topic: 'events', partition: 0 };
    const batch = encodeBatch(
      Array.from({ length: BURST }, (_, i) => event(`k${i}`, '-1')),
      { createTime: 1 },
    );
    await world.log.append(target, batch);
    // A derived view drains its writers and asks for its barriers itself.
    const at = views[0] === Folded ? await world.log.barrier(target) : { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    return host.reader.get({ view: 'result', partition: 0, key: Buffer.from('all'), at, timeoutMs: 60_000 });
  };
  const durationMs = await world.durationOf(read());
  expect(failures).toBe(BURST);
  // The read takes some turns by itself. With the 4 ms of a turn in which nobody waits, the burst would take many more.
  expect(durationMs).toBeLessThan(3 * BURST * FAILURE_MS + 20 * OTHER_WORK_MS);
});

test('a lookup fails once for each bad event of a burst, and the good events between them arrive', async () => {
  const world = new BusyWorld();
  const amounts = Array.from({ length: 100 }, (_, i) => (i % 10 === 5 ? i : -1));
  const stream = events<number>('events').lookup(table('rows'), () => 'row', checked);
  const host = world.host([stream.to('out', { name: 'copy', version: 1 })]);
  await world.time.advance(3000);
  const append = jest.spyOn(world.log, 'append');
  await world.append(0, ...amounts.map((amount) => event('k', String(amount))));
  await world.time.advance(3000);

  const fetching = world.log.fetch({ topic: 'out', partition: 0 }, asOffset(1), { maxBytes: 2 ** 20, maxWaitMs: 0 });
  const sent = [...decodeFrom((await world.time.until(fetching)).batches, asOffset(1), {})].flat();
  expect(sent.map(({ value }) => Number(String(value)))).toEqual(amounts.filter((amount) => amount >= 0));
  expect((await world.described(host)).deadLetters).toBe(90);
  expect(failures).toBe(90);
  // Each failure has its mark, each of the 11 runs of failures its end, and each good event its batch.
  expect(append.mock.calls.filter(([{ topic }]) => topic === 'out')).toHaveLength(90 + 11 + 10);
});
