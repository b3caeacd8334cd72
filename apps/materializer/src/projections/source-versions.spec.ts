import { describe, expect, test } from '@jest/globals';
import { NO_OFFSET, asOffset } from '#kernel';
import { Apply, View, events, sum, table, type ViewEvent } from '#views';
import { decodeFrom, encodeBatch } from '#wire';
import { World, errorOf, event } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

@View<number>({ topic: 'events', name: 'stats', version: 1 })
class Plain {
  @Apply()
  any(loans: number | null): number {
    return (loans ?? 0) + 1;
  }
}

interface Stats {
  readonly loans: number;
}

/** Version 2 has states of another form. */
const statsOf = (options = {}) => {
  @View<Stats>({ topic: 'events', name: 'stats', version: 2, ...options })
  class Named {
    @Apply()
    any(stats: Stats | null, _event: ViewEvent): Stats {
      return { loans: (stats?.loans ?? 0) + 1 };
    }
  }
  return Named;
};
const migrated = () => statsOf({ migrate: { from: Plain, state: (loans: number) => ({ loans }) } });

const totalOf = (source: ReturnType<typeof statsOf>) =>
  table<Stats>(source)
    .aggregate({ loans: sum(({ loans }) => loans) })
    .view({ name: 'total', version: 2 });

const total = async (world: World, host: ViewHost): Promise<unknown> => {
  const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
  const read = host.reader.get({ view: 'total', partition: 0, key: Buffer.from('all'), at, timeoutMs: 5000 });
  return JSON.parse((await world.time.until(read)).entry!.value.toString());
};

/** Returns a world in which version 1 has counted two events that are trimmed. */
const trimmedWorld = async (): Promise<World> => {
  const world = new World(['events', 'asked', 'answered'].map((name) => ({ name, partitions: 1 })));
  const host = world.host([Plain]);
  await world.append(0, event('a', 'x'));
  const { lastOffset } = await world.append(0, event('a', 'y'));
  await world.time.advance(1000);
  await world.time.until(host.finish(5000));
  host.close();
  world.log.cluster.log('events').trimBefore(asOffset(lastOffset + 1));
  return world;
};

describe("a table of a projection's version", () => {
  test('gives a derived view no states of the version before, while that serves', async () => {
    const world = await trimmedWorld();
    const Named = migrated();
    expect(await total(world, world.host([Named, totalOf(Named)]))).toEqual({ loans: 2 });
  });

  test('makes a derived view say that this version is rejected', async () => {
    const world = await trimmedWorld();
    const Named = statsOf();
    const host = world.host([Plain, Named, totalOf(Named)]);
    expect((await errorOf(total(world, host))).message).toMatch(/needs version 2 of view stats.*would forget/);
    expect(await world.get(host, 'a', true, 'stats')).toBe(2);
    expect(host.hosted.problems.map(({ code, view }) => `${code} ${view}`).sort()).toEqual([
      'view-rejected stats',
      'view-rejected total',
    ]);
  });

  test('is that of any version, if it is given by its name', async () => {
    const world = await trimmedWorld();
    const named = table<number>('stats')
      .aggregate({ loans: sum((loans) => loans) })
      .view({ name: 'total', version: 1 });
    expect(await total(world, world.host([Plain, statsOf(), named]))).toEqual({ loans: 2 });
  });

  test('pauses a lookup until that version serves', async () => {
    const world = await trimmedWorld();
    const lookupIn = (source: ReturnType<typeof statsOf>) =>
      events('asked')
        .lookup(
          table<Stats>(source),
          () => 'a',
          (_, stats) => ({ loans: stats?.loans ?? null }),
        )
        .to('answered', { name: 'answers', version: 1 });
    const answers = async (): Promise<string[]> => {
      await world.time.advance(5000);
      const fetched = world.log.fetch({ topic: 'answered', partition: 0 }, asOffset(1), {
        maxBytes: 2 ** 20,
        maxWaitMs: 0,
      });
      const { batches } = await world.time.until(fetched);
      return [...decodeFrom(batches, asOffset(1), {})].flat().map(({ value }) => String(value));
    };
    await world.time.until(
      world.log.append({ topic: 'asked', partition: 0 }, encodeBatch([event('k', '{}')], { createTime: 1 })),
    );

    const Rejected = statsOf();
    const first = world.host([Plain, Rejected, lookupIn(Rejected)]);
    expect(await answers()).toEqual([]);
    first.close();
    const Named = migrated();
    world.host([Named, lookupIn(Named)]);
    expect(await answers()).toEqual(['{"loans":2}']);
  });
});
