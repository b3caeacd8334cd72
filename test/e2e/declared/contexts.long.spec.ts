import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { catchError, firstValueFrom, map, of, type Observable } from 'rxjs';
import { z } from 'zod';
import type { TidelineClient } from '#client';
import { fold, topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const request = new AsyncLocalStorage<string>();
const caller = (): string => request.getStore() ?? 'nobody';
const users = ['ann', 'bob', 'cy'];
const everyone = <T>(work: (user: string) => Promise<T>): Promise<T[]> =>
  Promise.all(users.map((user) => request.run(user, work, user)));

const polls = topic('polls', { value: z.array(z.string()) });
const shows = topic('shows', { events: { booked: z.object({ by: z.string() }) } });
const guests = fold(shows, {
  name: 'guests',
  version: 1,
  initial: [] as string[],
  on: { booked: (all, { by }) => [...all, by] },
});

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ views: [polls, shows, guests] });
  ({ client } = node);
  await client.set('default', 'first', '1');
});
afterAll(async () => {
  await node.stop();
  request.disable();
});

test('the functions of update, decide and transaction see their own callers, although these share a key', async () => {
  await everyone(() => client.topic(polls).update('a', (voters) => [...(voters ?? []), caller()]));
  await everyone(() => client.view(guests).decide('a', () => ({ type: 'booked', value: { by: caller() } })));
  await everyone(() =>
    client.transaction(async (tx) => tx.set(polls, 'b', [...((await tx.get(polls, 'b')) ?? []), caller()])),
  );
  const stored = [client.topic(polls).get('a'), client.view(guests).get('a'), client.topic(polls).get('b')];
  expect((await Promise.all(stored)).map((names) => names!.toSorted())).toEqual([users, users, users]);
});

test("the callback of send sees its own caller, also with an error of the batch's", async () => {
  const send = (partition: number) => (key: string) =>
    new Promise((resolve) =>
      client.send('default', { key, value: '' }, { partition }, (error) => resolve([caller(), error?.code])),
    );
  expect(await everyone(send(0))).toEqual(users.map((user) => [user, undefined]));
  expect(await everyone(send(9))).toEqual(users.map((user) => [user, 'unknown-partition']));
});

test.each<[string, () => Observable<unknown>]>([
  ['a tail', () => client.tail('default', { from: 'earliest' })],
  ['encoded batches', () => client.tailBatches('default', { from: 'earliest' })],
  ['a watch', () => client.watch('default')],
  ['a typed watch', () => client.view(guests).watch()],
  ["a watch's error", () => client.watch('missing').pipe(catchError(() => of(null)))],
])('the observer of %s sees its subscriber, and not whoever has opened the connection', async (_, open) => {
  const stream = open();
  expect(await everyone(() => firstValueFrom(stream.pipe(map(caller))))).toEqual(users);
});

test("a consumer's handler and logger see the caller of consume", async () => {
  const seen = await everyone(async (group) => {
    const stop = new AbortController();
    const names: string[] = [];
    const logger = { error: () => void names.push(caller()) };
    await client.consume('default', { group, signal: stop.signal, retries: 1, backoffMs: 0, logger }, () => {
      if (names.push(caller()) === 1) throw new Error('once');
      stop.abort();
    });
    return names;
  });
  expect(seen).toEqual(users.map((user) => [user, user, user]));
});
