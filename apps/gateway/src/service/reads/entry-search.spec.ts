import { expect, test } from '@jest/globals';
import { TidelineError, asLogTime, asOffset } from '#kernel';
import { systemMachine } from '#platform';
import { LINEARIZABLE, type ScanRequest } from '#view-reads';
import { SYSTEM_USER } from '../../access/user.js';
import { DEFAULT_LIMITS } from '../gateway-options.js';
import { parseConditions } from '../records/member-conditions.js';
import { EntrySearch, type EntryFilter } from './entry-search.js';

const ENTRIES = Array.from({ length: 5000 }, (_, n) => ({
  key: Buffer.from(String(n).padStart(4, '0')),
  value: Buffer.from(`{"n":${n}}`),
  offset: asOffset(n + 1),
  logTime: asLogTime(n),
}));

/** Searches a view in which each scan takes more than half of a page's time, and whose log is gone. */
const pageOf = (filter: Partial<EntryFilter>, given: Partial<ScanRequest> = {}) => {
  let nowMs = 0;
  const parts = {
    limits: DEFAULT_LIMITS,
    time: { ...systemMachine, clock: { monotonicMs: () => nowMs, wallMs: () => 10_000 } },
    topics: { readable: async () => ({ topic: { name: 'view' } }) },
    history: { at: () => Promise.reject(new TidelineError('offset-out-of-range', 'trimmed')) },
    reads: {
      scan: async (_user: unknown, _view: string, { after, limit }: ScanRequest) => {
        nowMs += 0.6 * DEFAULT_LIMITS.searchMs;
        const rest = ENTRIES.filter(({ key }) => after === null || key.compare(after) > 0);
        return { entries: rest.slice(0, limit), more: rest.length > limit, readPositions: [] };
      },
    },
  };
  const scan = {
    selection: { kind: 'scan', prefix: Buffer.alloc(0) } as const,
    after: null,
    limit: 100,
    values: true,
    partition: null,
    bytesMax: 1e6,
    ...given,
  };
  const request = { view: 'view', scan, consistency: LINEARIZABLE, timeoutMs: undefined };
  return new EntrySearch(parts as never).page(SYSTEM_USER, {
    ...request,
    where: null,
    contains: null,
    valuesAt: null,
    ...filter,
  });
};

test('a search ends when its time is over, and the next page goes on behind the last entry that was examined', async () => {
  const where = parseConditions('n=4000');
  const first = await pageOf({ where });
  expect([first.entries, first.searched, String(first.after)]).toEqual([[], 2001, '2000']);
  expect((await pageOf({ where }, { after: first.after })).entries).toEqual([ENTRIES[4000]]);
});

test('a page ends at its size in bytes', async () => {
  const { entries, after } = await pageOf({ contains: Buffer.from('n') }, { bytesMax: 30 });
  expect([entries.length, String(after)]).toEqual([3, '0002']);
});

test('an entry whose past value is unknown is returned with the reason, whatever the filter', async () => {
  const filter = { where: parseConditions('n=4997'), valuesAt: asLogTime(4998) };
  const { entries, after } = await pageOf(filter, { after: Buffer.from('4990') });
  expect(entries.map(({ key, problem }) => [String(key), problem])).toEqual([
    ['4997', undefined],
    ['4999', 'trimmed'],
  ]);
  expect(after).toBeNull();
});
