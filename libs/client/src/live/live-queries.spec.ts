import { isDeepStrictEqual } from 'node:util';
import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { lastingRefusal } from '#views';
import { firstValueFrom, lastValueFrom, toArray } from 'rxjs';
import { errorOf, setUp } from '../testing/connected-client.js';
import { comparableCopyOf } from './result-copy.js';

test.each([
  [
    'an earlier release',
    new TidelineError('unsupported-version', 'no method 0x412'),
    /^live needs version 0.5.0 on every gateway and host/,
  ],
  ['a view without a host', lastingRefusal('view orders is not hosted'), /^view orders is not hosted$/],
])('a watch that every gateway refuses for good ends its queries: %s', async (_, refusal, message) => {
  const { time, cluster, client } = await setUp();
  for (const gateway of cluster.gateways) gateway.streamRefusal = refusal;
  const error = await time.until(errorOf(firstValueFrom(client.live(() => client.get('orders', 'k')))));
  expect([error.code, error.message]).toEqual([refusal.code, expect.stringMatching(message)]);
});

test('live refuses a promise in place of a function, and a pause that is no duration', async () => {
  const { client } = await setUp();
  expect(() => client.live(Promise.resolve(1) as never)).toThrow(/takes a function/);
  for (const pauseMs of [-1, NaN, Infinity]) expect(() => client.live(() => 1, { pauseMs })).toThrow(/pauseMs/);
});

test('functions that do not return hold up no other query, and a signal ends a query without an error', async () => {
  const { time, client } = await setUp();
  let release = (): void => undefined;
  const held = new Promise<void>((resolve) => (release = resolve));
  for (let n = 0; n < 300; n++) client.live(() => held).subscribe();
  const aborting = new AbortController();
  const results = lastValueFrom(client.live(() => 1, { signal: aborting.signal }).pipe(toArray()));
  expect(await time.until(firstValueFrom(client.live(() => 2)))).toBe(2);
  release();
  aborting.abort();
  expect(await results).toEqual([1]);
});

test('results are compared by their content, and one that hides it equals no other', () => {
  const isSame = (a: unknown, b: unknown): boolean => isDeepStrictEqual(comparableCopyOf(a), comparableCopyOf(b));
  const resultsOf = (n: number) => [
    BigInt(n),
    new Date(n),
    new Map([['k', n]]),
    new Set([n]),
    Buffer.of(n),
    { a: [n] },
  ];
  for (const [i, result] of resultsOf(1).entries())
    expect([i, isSame(result, resultsOf(1)[i]), isSame(result, resultsOf(2)[i])]).toEqual([i, true, false]);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  expect([isSame(cycle, cycle), isSame(new WeakMap(), new WeakMap()), isSame({}, {})]).toEqual([false, false, true]);
});
