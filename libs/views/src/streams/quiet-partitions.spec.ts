import { expect, test } from '@jest/globals';
import { QUIET_MS, presentOfQuiet, spanOf } from './quiet-partitions.js';

const NOW = 1e12;
const DAY = 86_400;

/** Each append is given in seconds: its age, and how far each of its events was behind. The result is in seconds before NOW too. */
const presentAfter = (appends: number[][], { delay = 0, healthyFor = DAY } = {}) => {
  const delayMs = 1000 * delay;
  const arrivals = appends.map(([age, ...lags]) => {
    const logTime = NOW - 1000 * age;
    return {
      partition: 'a/0',
      delayMs,
      ...spanOf(
        lags.map((lag) => logTime - 1000 * lag),
        logTime,
      ),
    };
  });
  const present = presentOfQuiet({
    arrivals,
    now: NOW,
    healthySince: NOW - 1000 * healthyFor,
    delayMs,
    quietMs: QUIET_MS,
  });
  return present === 'live' ? present : present === 0 ? 'holds' : (NOW - present) / 1000;
};

// oxfmt-ignore
test.each<[string, number[][], object, string | number]>([
  ['a punctual event ends the history at once', [[0, 0.1]], {}, 'live'],
  ['so does one of yesterday, on a node that has just started', [[DAY, 0.1]], { healthyFor: 0 }, 'live'],
  ['so does an event within delayMs', [[0, 300]], { delay: 360 }, 'live'],
  ['an event of a wrong clock may be the first of an import', [[0, -DAY]], {}, 'holds'],
  ['but it ends the history if nothing follows', [[1, -DAY]], {}, 'live'],
  ['an import that has paused for three seconds may go on', [[3, DAY]], {}, 'holds'],
  ['so may one that has reached the present in one partition', [[4, DAY], [3, 0]], {}, 'holds'],
  ['so may one that an outage has stopped', [[60, DAY]], { healthyFor: 5 }, 'holds'],
  ['so may one that has paused for less than delayMs', [[60, DAY]], { delay: 360 }, 'holds'],
  ['a long import that gains on the clock is waited for', [[19, 9 * DAY], [9, 5 * DAY], [0, DAY]], {}, 'holds'],
  ['a quiet partition follows an import after eight seconds', [[8, DAY]], {}, DAY + 8],
  ['the history ends after ten', [[10, DAY]], {}, 'live'],
  ['a quiet partition follows producers that are steadily behind', [[19, 15], [9, 15], [0, 15]], {}, 16],
  ['but not beyond their last event', [[19, 15], [9, 15], [5, 15]], {}, 20],
  ['one slow phone in each request makes no history', [[11, 0, 60], [0, 0, 60]], {}, 'live'],
  ['one timestamp of today ends no import', [[11, 0, 5 * DAY], [0, DAY]], {}, 'holds'],
])('%s', (_, appends, options, present) => {
  expect(presentAfter(appends, options)).toBe(present);
});
