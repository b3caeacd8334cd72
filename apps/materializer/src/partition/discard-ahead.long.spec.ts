import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { PARKED_EVENTS_MAX, View, encodeDiscard, encodeReplay } from '#views';
import type { RecordInput } from '#wire';
import { Counts, CountsByTen, World, errorOf, event, type Count } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

const bad = (count: number): RecordInput[] => Array.from({ length: count }, () => event('a', 'x', 'bad'));
const discard = (offset: number | null = null, view = 'counts'): RecordInput =>
  encodeDiscard({ topic: 'events', view, version: 1, offset: offset === null ? null : asOffset(offset) });
const digestOf = (host: ViewHost): unknown => host.hosted.partition('counts', 0).view.digest;

const deadLettersOn = async (world: World, host: ViewHost): Promise<number> => {
  await world.time.advance(2000);
  return (await world.described(host)).deadLetters;
};

test('a discard forgets one dead letter or all, and only those of the view that it names', async () => {
  const world = new World();
  const host = world.host([Counts]);
  const { lastOffset } = await world.append(0, event('a', 'x'), ...bad(3));
  await world.append(0, discard(null, 'other'), discard(lastOffset - 3));
  expect(await deadLettersOn(world, host)).toBe(3);
  await world.append(0, discard(lastOffset - 1));
  expect(await deadLettersOn(world, host)).toBe(2);
  await world.append(0, discard(), ...bad(1));
  expect(await deadLettersOn(world, host)).toBe(1);
  expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
});

test('a record of that type is an ordinary event if it has a key, or was copied from another topic', async () => {
  const world = new World();
  const host = world.host([Counts]);
  const copied = encodeDiscard({ topic: 'other', view: 'counts', version: 1, offset: null });
  await world.append(0, ...bad(1), { ...discard(), key: Buffer.from('a') }, copied);
  expect([await deadLettersOn(world, host), await world.get(host, 'a')]).toMatchObject([2, { count: 1 }]);
});

test('a later version lists the events again that an earlier one has discarded', async () => {
  const world = new World();
  await world.append(0, ...bad(2), discard());
  expect(await deadLettersOn(world, world.host([CountsByTen]))).toBe(2);
});

test('a view that has halted with a full list goes on after a discard of all, alike on a running, a restarted and a new host', async () => {
  const world = new World();
  const [running, stopped] = [world.host([Counts]), world.host([Counts])];
  const { lastOffset } = await world.append(0, event('a', '1'), ...bad(PARKED_EVENTS_MAX + 1), event('a', '2'));
  await world.append(0, ...bad(1500), encodeReplay({ view: 'counts', offset: null }), event('a', '3'));
  await world.append(0, discard(lastOffset - 5), discard(null, 'other'));
  await world.time.advance(5000);
  const { message } = await errorOf(world.get(running, 'a'));
  expect(message).toContain('tideline view discard counts --all');
  await world.time.until(stopped.finish(1000));
  stopped.close();

  await world.append(0, discard(), ...bad(2), event('a', '4'));
  const elsewhere = new World();
  Object.assign(elsewhere, { time: world.time, log: world.log });
  const hosts = [running, world.host([Counts]), elsewhere.host([Counts])];
  for (const host of hosts) {
    expect(await deadLettersOn(world, host)).toBe(2);
    expect(await world.get(host, 'a')).toEqual({ count: 4, last: '4' });
  }
  expect(hosts.map((host) => host.hosted.partition('counts', 0).startOffset)).toEqual([0, lastOffset - 2, 0]);
  expect(new Set(hosts.map(digestOf)).size).toBe(1);

  // The discard has no effect on what fails after it.
  await world.append(0, ...bad(PARKED_EVENTS_MAX));
  await world.time.advance(5000);
  expect(await world.described(running)).toMatchObject({ state: 'halted', deadLetters: PARKED_EVENTS_MAX });
  await world.append(0, discard());
  expect(await deadLettersOn(world, running)).toBe(0);
});

test('no discard lets a view with onError halt pass its event', async () => {
  @View<Count>({ topic: 'events', name: 'counts', version: 1, onError: 'halt' })
  class Halting extends Counts {}
  const world = new World();
  const host = world.host([Halting]);
  await world.append(0, ...bad(1), discard());
  await world.time.advance(5000);
  expect(await world.described(host)).toMatchObject({ state: 'halted' });
});
