import { expect, test } from '@jest/globals';
import { REQUEST_BYTES_MAX, TidelineError } from '#kernel';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { RoundQueue, type Entrant } from './round-queue.js';

const start = () => {
  const time = new VirtualTime();
  const names = new Map<Entrant, string>();
  const rounds: string[] = [];
  const refusals = new Map<string, TidelineError>();
  const queue = new RoundQueue({
    time: { clock: time, scheduler: time },
    replan: ({ plan }) => plan,
    begin: (entrants) => rounds.push(entrants.map((entrant) => names.get(entrant)).join(' ')),
  });
  /** Each letter is a partition, or an entry. */
  const add = (name: string, locks: string, { reads = '', writes = '', bytes = 1 } = {}): Entrant => {
    const plan = { locks: locks.split(''), reads: reads.split(''), writes: writes.split(''), bytes };
    const entrant = {
      plan,
      arrivedMs: time.monotonicMs(),
      reject: (error: TidelineError) => void refusals.set(name, error),
    } as unknown as Entrant;
    names.set(entrant, name);
    queue.add(entrant);
    return entrant;
  };
  /** Releases the partitions, and returns the rounds that begin within the time. */
  const next = (released = '', ms = 0): string[] => {
    for (const lock of released) queue.release(lock);
    time.pass(ms);
    return rounds.splice(0);
  };
  return { queue, add, next, refusals };
};

test('a round takes all requests but those that read what an earlier one of them writes', () => {
  const { add, next } = start();
  add('first', 'PQ', { reads: 'x', writes: 'y' });
  add('dependent', 'Q', { reads: 'y' });
  add('overwriting', 'PQ', { writes: 'xy' });
  expect(next()).toEqual(['first overwriting']);
  expect(next('P')).toEqual([]);
  expect(next('Q')).toEqual(['dependent']);
});

test('rounds in other partitions run side by side', () => {
  const { add, next } = start();
  add('first', 'PQ');
  expect(next()).toEqual(['first']);
  add('waiting', 'QR');
  add('elsewhere', 'ST');
  expect(next()).toEqual(['elsewhere']);
});

test('later requests do not keep taking the partitions of one that waits', () => {
  const { add, next } = start();
  add('first', 'P');
  next();
  add('wide', 'PQ');
  add('narrow', 'Q');
  expect(next()).toEqual([]);
  expect(next('P')).toEqual(['wide narrow']);
});

test('a request that waits for a failed partition holds up no other, and is refused with that failure', () => {
  const { queue, add, next, refusals } = start();
  add('first', 'P');
  next();
  queue.blame('P', new TidelineError('timeout', 'P does not answer'));
  add('wide', 'PQ');
  add('narrow', 'Q');
  expect(next()).toEqual(['narrow']);
  expect(next('Q', 2_500)).toEqual([]);
  expect(refusals.get('wide')).toMatchObject({ message: 'P does not answer', outcome: 'rejected' });
});

test('the requests of an aborted round come first, unless their time is over', () => {
  const { queue, add, next, refusals } = start();
  const old = add('old', 'Q');
  next('', 1_500);
  const aborted = add('aborted', 'P');
  next('', 600);
  add('later', 'P');
  queue.again([old, aborted], null);
  expect(next('PQ')).toEqual(['aborted later']);
  expect([...refusals.keys()]).toEqual(['old']);
});

test('a round and the queue are limited in size', () => {
  const { add, next } = start();
  for (const name of ['a', 'b', 'c', 'd']) add(name, 'P', { bytes: REQUEST_BYTES_MAX });
  expect(() => add('e', 'P')).toThrow(/at most 10000 transactions, with 67108864 bytes/);
  expect(next()).toEqual(['a']);
  expect(() => add('e', 'P')).not.toThrow();
});

/** Ends a round of ten requests in P and Q, which has taken this long. */
const afterRound = (roundMs: number, { add, next, queue } = start(), meanwhile = (_queue: RoundQueue): void => {}) => {
  for (let i = 0; i < 10; i++) add('earlier', 'PQ');
  expect(next('', roundMs)).toHaveLength(1);
  meanwhile(queue);
  next('PQ');
  return { add, next };
};

test('a round waits until most callers of the last one have returned, and other partitions do not', () => {
  const { add, next } = afterRound(20);
  for (const name of 'abcdef') add(name, 'P');
  add('elsewhere', 'ST');
  expect(next('', 5)).toEqual(['elsewhere']);
  for (const name of 'ghi') add(name, 'Q');
  expect(next()).toEqual(['a b c d e f g h i']);
});

test.each([
  [20, 40],
  [900, 50],
])('after a round of %i ms, the next waits at most %i ms', (roundMs, waitMs) => {
  const { add, next } = afterRound(roundMs);
  add('lone', 'PQ');
  expect(next('', waitMs - 1)).toEqual([]);
  expect(next('', 1)).toEqual(['lone']);
});

test('a caller who is alone never waits', () => {
  const { add, next } = start();
  add('first', 'PQ');
  next('', 20);
  next('PQ');
  add('second', 'PQ');
  expect(next()).toEqual(['second']);
});

test('rounds stop waiting after a wait in vain', () => {
  const started = start();
  afterRound(20, started).next('', 40);
  const { add, next } = afterRound(20, started);
  add('lone', 'PQ');
  expect(next()).toEqual(['lone']);
});

test('nobody waits for the callers of a round in which a partition has failed', () => {
  const { add, next } = afterRound(20, start(), (queue) => queue.blame('Q', new TidelineError('timeout', 'no answer')));
  add('lone', 'P');
  expect(next()).toEqual(['lone']);
});

test('few rounds wait for requests that come at their own pace', () => {
  const { add, next } = start();
  let [rounds, endMs] = [0, 0];
  for (let ms = 1; ms <= 2_000; ms++) {
    add('paced', 'PQ');
    if (next(ms === endMs ? 'PQ' : '', 1).length > 0) [rounds, endMs] = [rounds + 1, ms + 20];
  }
  // Without any wait there would be 100 rounds, and with a wait after each 33.
  expect(rounds).toBeGreaterThan(85);
});

test('two groups of callers that take turns come to share their rounds', () => {
  const { add, next } = start();
  const send = (callers: number) => Array.from({ length: callers }, () => add('c', 'PQ'));
  send(10);
  next();
  send(10);
  let callers = 10;
  for (let round = 0; round < 12; round++) {
    next('', 20);
    const atOnce = next('PQ', 5);
    send(callers);
    callers = [...atOnce, ...next()][0].split(' ').length;
  }
  expect(callers).toBe(20);
});
