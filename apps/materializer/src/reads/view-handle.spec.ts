import { expect, test } from '@jest/globals';
import type { CommandLog } from '#command-log';
import { asOffset } from '#kernel';
import type { ViewQuery } from '#views';
import { NEVER, Subject, type Observable } from 'rxjs';
import { ViewHandle } from './view-handle.js';

const handleOf = (watched: readonly Observable<unknown>[]) => {
  const views = { watch: ({ partition }: { partition: number }) => watched[partition] };
  const barrier = () => Promise.resolve({ offset: 0, time: 0 });
  const log = {
    topics: [{ name: 'orders', partitions: watched.length, view: { kind: 'map' } }],
    topicChanges: NEVER,
    barrier,
  };
  return new ViewHandle('orders', 'orders', views as unknown as ViewQuery, log as unknown as CommandLog);
};

test('a loop over changes can be left at once while nothing changes', async () => {
  const changes = handleOf([NEVER]).changes()[Symbol.asyncIterator]();
  const next = changes.next();
  await changes.return!(undefined);
  expect(await next).toEqual({ done: true, value: undefined });
});

test("changes end when any partition's watch ends, after its last events", async () => {
  const ending = new Subject<unknown>();
  const seen: unknown[] = [];
  const reading = (async () => {
    for await (const change of handleOf([NEVER, ending]).changes()) seen.push(change);
  })();
  await new Promise(setImmediate);
  ending.next({ events: [{ type: 'delete', key: Buffer.from('a'), offset: asOffset(7) }], release: () => undefined });
  ending.complete();
  await reading;
  expect(seen).toEqual([{ type: 'delete', partition: 1, key: 'a', offset: 7 }]);
});

test.each([[[]], [[97]], [{ length: 0 }], [{ type: 'Buffer', data: [97] }]])(
  '%j is no key, prefix or cursor',
  async (given) => {
    const handle = handleOf([NEVER]);
    const text = given as never;
    await expect(handle.get(text)).rejects.toThrow('the key is no text');
    await expect(handle.scan(text)).rejects.toThrow('the prefix is no text');
    await expect(handle.scan('', { cursor: text })).rejects.toThrow('the cursor is no text');
    await expect(handle.changes(text)[Symbol.asyncIterator]().next()).rejects.toThrow('the prefix is no text');
  },
);
