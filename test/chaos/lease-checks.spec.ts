import { describe, expect, test } from '@jest/globals';
import { checkLeaseWrites, checkLeaseReads, compareArchive, expiredOf, type LoggedLease } from './lease-checks.js';
import type { LeaseRead, LeaseWrite } from './lease-load.js';

const lease = (offset: number, logTime: number, key: string, ttlMs = 1000): LoggedLease => ({
  offset,
  logTime,
  ttlMs,
  key,
  value: `${key}@${offset}`,
});

/** Key k lives from log time 1,000 to 2,000. The later records have other keys. */
const LOG = [lease(1, 1000, 'k'), lease(2, 1500, 'a'), lease(3, 1900, 'b'), lease(5, 2500, 'c'), lease(9, 4000, 'd')];
const WRITES: LeaseWrite[] = LOG.map(({ key, value, offset, logTime }) => ({
  key,
  value,
  outcome: 'ok',
  offset,
  returnedAt: logTime,
}));

const read = (value: string | null, offset: number, invokedAt: number): LeaseRead => ({
  key: 'k',
  value,
  offset,
  invokedAt,
  returnedAt: invokedAt + 1,
});

describe('the check of lease reads', () => {
  test('accepts reads that see a lease until it expires and not afterwards', () => {
    const reads = [read(null, 0, 900), read('k@1', 1, 1001), read('k@1', 3, 1901), read(null, 5, 2600)];
    expect(checkLeaseReads(LOG, WRITES, reads)).toEqual([]);
  });

  test('accepts a missing lease only within a second of log time before its expiry', () => {
    expect(checkLeaseReads(LOG, [], [read(null, 2, 1501)])).toEqual([]);
    const long = [lease(1, 1000, 'k', 5000), ...LOG.slice(1)];
    expect(checkLeaseReads(long, [], [read(null, 2, 1501)]).join()).toMatch(/lived until 6000, the log was at 1500/);
  });

  test('reports a lease that is read after a write past its expiry was acknowledged', () => {
    expect(checkLeaseReads(LOG, WRITES, [read('k@1', 5, 2600)]).join()).toMatch(/expired at 2000, log time 2500/);
    expect(checkLeaseReads(LOG, WRITES, [read('k@1', 5, 2400)])).toEqual([]);
  });

  test('reports a lease that reappears after it was read as expired', () => {
    expect(checkLeaseReads(LOG, [], [read(null, 3, 1950), read('k@1', 3, 1960)]).join()).toMatch(
      /it had been gone before/,
    );
    expect(checkLeaseReads(LOG, [], [read(null, 3, 1950), read('k@1', 3, 1950.5)])).toEqual([]);
  });

  test('reports a value that is not the one at the offset of the response', () => {
    const log = [lease(1, 1000, 'k'), lease(2, 1100, 'k')];
    expect(checkLeaseReads(log, [], [read('k@2', 2, 1200), read('k@1', 1, 1050)])).toEqual([]);
    expect(checkLeaseReads(log, [], [read('k@1', 2, 1200)]).join()).toMatch(/the record there is k@2/);
    expect(checkLeaseReads(log, [], [read('x', 0, 1200)]).join()).toMatch(/the record there is none/);
  });

  test('reports a read at an offset below an earlier acknowledged write', () => {
    expect(checkLeaseReads(LOG, WRITES, [read('k@1', 1, 1901)]).join()).toMatch(/when 3 had been acknowledged/);
  });
});

test('lease writes that are missing, misplaced, duplicated or logged though rejected are reported', () => {
  expect(checkLeaseWrites(LOG, WRITES)).toEqual([]);
  const [first] = WRITES;
  expect(checkLeaseWrites(LOG.slice(1), [first]).join()).toMatch(/acknowledged at 1 and is missing/);
  expect(checkLeaseWrites(LOG, [{ ...first, offset: 2 }]).join()).toMatch(/acknowledged at 2 and is at 1/);
  expect(checkLeaseWrites(LOG, [{ ...first, outcome: 'rejected' }]).join()).toMatch(/was refused/);
  expect(checkLeaseWrites([...LOG, { ...LOG[0], offset: 10 }], WRITES).join()).toMatch(/is there twice: 1 and 10/);
});

describe('the check of an archive', () => {
  const log = [
    lease(1, 1000, 'renewed in time'),
    lease(2, 1500, 'renewed in time'),
    lease(3, 1600, 'late'),
    lease(4, 2600, 'late'),
  ];
  const expected = new Map(expiredOf(log).map((one) => [one.offset, one]));
  const archived = (one: LoggedLease) => ({ ...one, expiresAt: new Date(one.logTime + one.ttlMs).toISOString() });
  const complete = [log[2], log[1], log[3]].map(archived);

  test('expects every expired value, but none that was overwritten before its expiry', () => {
    expect([...expected.keys()]).toEqual([3, 2, 4]);
    expect(compareArchive(complete, expected)).toEqual([]);
  });

  test('reports entries that are missing, duplicated, unexpected or changed', () => {
    expect(compareArchive(complete.slice(1), expected)).toEqual(['late of 3 expired and is missing']);
    expect(compareArchive([...complete, complete[0]], expected)).toEqual(['late of 3 is there twice']);
    expect(compareArchive([...complete, archived(log[0])], expected).join()).toMatch(
      /of 1 is there and did not expire/,
    );
    expect(compareArchive([{ ...complete[0], value: 'x' }, ...complete.slice(1)], expected).join()).toMatch(
      /is there as x/,
    );
  });
});
