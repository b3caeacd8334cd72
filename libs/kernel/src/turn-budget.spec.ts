import { expect, test } from '@jest/globals';
import { TurnBudget, repeatWithin } from './turn-budget.js';

/** A fake event loop: turns run one at a time, and time passes only when a step uses it. */
const loopOf = (ms: number, msMax?: number, mayGrow?: () => boolean) => {
  let now = 0;
  let deferred: (() => void)[] = [];
  const seen: string[] = [];
  const share = new TurnBudget(
    {
      clock: { wallMs: () => now, monotonicMs: () => now },
      scheduler: { defer: (task) => deferred.push(task), after: () => () => undefined },
    },
    ms,
    msMax,
    mayGrow,
  );
  /** A step that takes `durationMs` ms. */
  const step = (name: string, durationMs: number) => (): void => {
    seen.push(name);
    now += durationMs;
  };
  /** Runs the next turn and returns what it did. */
  const turn = (): string[] => {
    const tasks = deferred;
    deferred = [];
    for (const task of tasks) task();
    return seen.splice(0);
  };
  const pass = (durationMs: number): void => {
    now += durationMs;
  };
  return { share, step, turn, pass };
};

test("steps share a turn's budget, and those left over run first in the next turn", () => {
  const { share, step, turn } = loopOf(4);
  for (const name of ['a', 'b', 'c', 'd']) share.run(step(name, 2));
  expect(turn()).toEqual(['a', 'b']);
  share.run(step('e', 1));
  expect(turn()).toEqual(['c', 'd']);
  expect(turn()).toEqual(['e']);
  expect(turn()).toEqual([]);
});

test('a budget with a maximum is half as long as its steps have waited, without the time that they took', () => {
  const { share, turn, pass } = loopOf(4, 50);
  const given: number[] = [];
  const again = (left: () => number): void => {
    given.push(left());
    share.run(again);
    pass(left());
  };
  pass(1_000);
  share.run(again);
  for (const otherWorkMs of [0, 30, 300, 1]) {
    pass(otherWorkMs);
    turn();
  }
  expect(given).toEqual([4, 15, 50, 4]);
});

test('a budget grows only while its owner allows that', () => {
  const answers = [false, true];
  const { share, turn, pass } = loopOf(4, 50, () => answers.shift()!);
  const given: number[] = [];
  const again = (left: () => number): void => {
    given.push(left());
    share.run(again);
  };
  share.run(again);
  for (const otherWorkMs of [0, 30, 1, 30]) {
    pass(otherWorkMs);
    turn();
  }
  expect(given).toEqual([4, 4, 4, 15]);
});

test('a step that takes longer than the whole budget still runs', () => {
  const { share, step, turn } = loopOf(4);
  share.run(step('long', 9));
  share.run(step('short', 1));
  expect(turn()).toEqual(['long']);
  expect(turn()).toEqual(['short']);
});

test('a step that reschedules itself runs in a later turn, behind the waiting steps', () => {
  const { share, step, turn } = loopOf(4);
  let rounds = 0;
  const again = (): void => {
    step(`again ${rounds++}`, 1)();
    if (rounds < 3) share.run(again);
  };
  share.run(again);
  share.run(step('other', 4));
  share.run(step('late', 1));
  expect(turn()).toEqual(['again 0', 'other']);
  expect(turn()).toEqual(['late', 'again 1']);
  expect(turn()).toEqual(['again 2']);
});

test('a step that throws does not drop the other steps', () => {
  const { share, step, turn } = loopOf(4);
  share.run(() => {
    throw new Error('a defect');
  });
  share.run(step('other', 1));
  expect(turn).toThrow('a defect');
  expect(turn()).toEqual(['other']);
});

test('a step can read the remaining budget, and begin starts a full one', () => {
  const { share, turn, pass } = loopOf(4);
  const remainingMs: number[] = [];
  share.run((left) => {
    pass(3);
    remainingMs.push(left());
    remainingMs.push(share.begin()());
  });
  share.run((left) => remainingMs.push(left()));
  turn();
  expect(remainingMs).toEqual([1, 4, 1]);
});

test('repeatWithin repeats while another run fits the budget, and runs at least once', () => {
  const { share, pass } = loopOf(10);
  const repeated = (durationMs: number, parts: number): [number, boolean] => {
    let done = 0;
    const more = repeatWithin(share.begin(), () => {
      pass(durationMs);
      return ++done < parts;
    });
    return [done, more];
  };
  expect(repeated(3, 100)).toEqual([3, true]);
  expect(repeated(5, 100)).toEqual([2, true]);
  expect(repeated(6, 100)).toEqual([1, true]);
  expect(repeated(40, 100)).toEqual([1, true]);
  expect(repeated(1, 4)).toEqual([4, false]);
  expect(repeated(40, 1)).toEqual([1, false]);
});
