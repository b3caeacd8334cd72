import { describe, expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { Apply, View, events } from '#views';
import { World, event } from './testing/projection-world.js';

const MIB = 1024 * 1024;

@View<number>({ topic: 'events', name: 'halting', version: 1, onError: 'halt' })
class Halting {
  @Apply()
  any(): never {
    throw new Error('a mistake');
  }
}

describe('a host whose views take a third of --memory-max', () => {
  /** Writes many small entries and then a few large ones, and asks for the fullness in between, as a gateway does. */
  const filled = async (...views: Parameters<World['host']>[0]) => {
    const world = new World([{ name: 'events', partitions: 1 }]);
    world.memoryMax.bytes = 30 * MIB;
    const host = world.host(views);
    const small = Array.from({ length: 200 }, () => event('small', '1'));
    const large = Array.from({ length: 20 }, (_, n) => [event(`large${n}`, '1'.repeat(MIB / 2))]);
    for (const records of [small, ...large]) {
      await world.append(0, ...records);
      await world.time.advance(200);
      host.memoryMax.fullness();
    }
    await world.time.advance(200);
    return host;
  };

  test.each([
    ['a halted projection', Halting],
    ['a stream whose target is missing', events('events').to('missing', { name: 'copy', version: 1 })],
  ])('takes writes, whatever the backlog of %s is', async (_name, view) => {
    expect((await filled(view)).memoryMax.fullness()).toBeNull();
  });

  test("refuses writes if the backlog of a topic's own view would fill the rest, even while that pauses", async () => {
    const host = await filled();
    const { backlog } = [...host.hosted.values()][0].partitions[0]!;
    backlog.pause('archive');
    backlog.committed(asOffset(backlog.commitOffset + 200));
    expect(host.memoryMax.fullness()!.pendingBytes).toBeGreaterThan(20 * MIB);
  });
});
