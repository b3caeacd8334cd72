import { expect, test } from '@jest/globals';
import { countDistinct, events, sum, testViews, viewDefinitionOf, type Events } from '../index.js';
import type { StreamDefinition } from './stream-definition.js';

const NOW = 1_800_000_000_000;
const numbers = events<number>('in');
const columns = { total: sum((n: number) => n), kinds: countDistinct((n: number) => n) };
const positive = (n: number): number => {
  if (n < 0) throw new Error('negative');
  return n;
};

/** The timer for -1 fails while 10 waits in the same state, and before 100 arrives. */
const run = (chain: Events<unknown>) => {
  const stream = chain.to('out', { name: 's', version: 1 });
  const views = testViews([stream], { now: NOW });
  for (const [pauseMs, value] of [
    [500, -1],
    [2000, 10],
    [1000, 100],
  ]) {
    views.advance(pauseMs);
    views.append('in', { key: 'k', value });
  }
  views.advance(10_000);
  return { views, stream, sent: () => views.records(stream).map(({ value }) => value) };
};

const windows = numbers.finalWindows({ sizeMs: 2000 }, columns).map(({ total, kinds }) => [positive(total), kinds]);
const sessions = numbers.sessions(1500, columns).map(({ total, kinds }) => [positive(total), kinds]);
const pairs = numbers
  .filter((n) => n < 100)
  .joinWithin(
    numbers.filter((n) => n === 100),
    1500,
    (left, right) => left + right,
    { unmatched: positive },
  );

test.each<[string, Events<any>, unknown]>([
  ['window', windows, [110, 2]],
  ['session', sessions, [110, 2]],
  ['pair', pairs, 110],
])("after a timer has failed, the key's next %s has all its events", (_, chain, result) => {
  expect(run(chain).sent()).toEqual([result]);
});

test('a window whose timer has failed stays closed, so a further event for it is late', () => {
  const { views, stream, sent } = run(windows);
  views.append('in', { key: 'k', value: 5, timestamp: NOW });
  views.advance(10_000);
  expect([sent(), views.lateEvents(stream)]).toMatchObject([[[110, 2]], [{ value: 5 }]]);
});

test('a state that its fold cannot read ends, and is listed whole', () => {
  const { chain } = viewDefinitionOf(pairs.to('out', { name: 's', version: 1 })) as StreamDefinition;
  const due = { key: Buffer.from('k'), state: '{"no":"list"}', logTime: NOW };
  expect(chain.abandon(due as never, { now: NOW } as never, { endsSmallStates: false })).toEqual({
    step: { effect: 'delete', key: due.key },
    listed: due.state,
  });
});
