import { expect, test } from '@jest/globals';
import { asGroupId, type Scheduler } from '#kernel';
import { encodeBatch } from '#wire';
import { AppendHolds } from './append-holds.js';

const GROUP = asGroupId(1);

const setUp = () => {
  const timeouts: (() => void)[] = [];
  const scheduler = { after: (_ms: number, run: () => void) => (timeouts.push(run), () => undefined) };
  const holds = new AppendHolds(scheduler as unknown as Scheduler);
  const appended: string[] = [];
  const append = (key: string, group = GROUP): Promise<number> =>
    holds.pass(group, encodeBatch([{ key: Buffer.from(key), value: null }], { createTime: 0 }), async () =>
      appended.push(key),
    );
  return { holds, timeouts, appended, append };
};

test("a hold's own batch goes first, and the delayed ones go before the next hold's", async () => {
  const { holds, appended, append } = setUp();
  await holds.hold(GROUP, Buffer.from('first'));
  const second = holds.hold(GROUP, Buffer.from('second'));
  await Promise.all([append('a'), append('elsewhere', asGroupId(2)), append('b'), append('first'), second]);
  await Promise.all([append('c'), append('second')]);
  expect(appended).toEqual(['elsewhere', 'first', 'a', 'b', 'second', 'c']);
});

test('a hold whose writer has gone ends by itself', async () => {
  const { holds, timeouts, appended, append } = setUp();
  await holds.hold(GROUP, Buffer.from('gone'));
  const delayed = append('a');
  expect(appended).toEqual([]);
  timeouts[0]();
  expect(await delayed).toBe(1);
});
