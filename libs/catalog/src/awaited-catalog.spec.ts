import { describe, expect, test } from '@jest/globals';
import { TidelineError, asLogTime, asOffset, asPartitionId, type Scheduler } from '#kernel';
import { openOrAwait } from './awaited-catalog.js';
import { openCatalog, type Catalog } from './catalog.js';

const rejection = (code: string): TidelineError =>
  new TidelineError('not-ready', `the catalog cannot be used: ${code}`, {
    cause: Object.assign(new Error(code), { code }),
  });

/** A database that fails with these errors, one per attempt, and then opens. Time passes when `runNextTimer` is called. */
const openingAfter = (...errors: Error[]) => {
  const timers: (() => void)[] = [];
  const reports: string[] = [];
  const scheduler: Scheduler = {
    after: (_ms, task) => {
      timers.push(task);
      return () => void timers.splice(timers.indexOf(task), 1);
    },
  } as Scheduler;
  const open = async (): Promise<Catalog> => {
    const error = errors.shift();
    if (error !== undefined) throw error;
    return openCatalog('sqlite::memory:');
  };
  const url = 'postgres://u:secret@db/tideline';
  return {
    opening: { url, open, hasData: false, scheduler, report: (message: string) => reports.push(message) },
    timers,
    reports,
    runNextTimer: () => timers.shift()!(),
  };
};

const entry = {
  view: 'v',
  partition: asPartitionId(0),
  key: Buffer.from('k'),
  offset: asOffset(1),
  value: Buffer.from('v'),
  logTime: asLogTime(1),
  expiresAt: asLogTime(2),
  evicted: false,
};

describe('a catalog whose server is down at startup', () => {
  test('opens when the server is back; until then every call fails at once', async () => {
    const { opening, reports, runNextTimer } = openingAfter(rejection('ECONNREFUSED'), rejection('57P03'));
    const catalog = await openOrAwait(opening);
    await expect(catalog.ping()).rejects.toThrow('ECONNREFUSED');
    await expect(catalog.archive.latest('v', entry.key)).rejects.toMatchObject({ code: 'not-ready' });
    await expect(catalog.archive.write([entry])).rejects.toMatchObject({ code: 'not-ready' });
    runNextTimer();
    await new Promise(setImmediate);
    await expect(catalog.ping()).rejects.toThrow('57P03');
    runNextTimer();
    while (reports.length < 3) await new Promise(setImmediate);
    expect(await catalog.archive.write([entry])).toBe(1);
    await catalog.ping();
    expect(await catalog.archive.latest('v', entry.key)).toMatchObject({ offset: 1 });
    expect(reports.at(-1)).toBe('the catalog postgres://u:***@db/tideline is open');
    await catalog.close();
    await expect(catalog.ping()).rejects.toThrow();
  });

  test('stops retrying when it is closed', async () => {
    const { opening, timers } = openingAfter(rejection('ENOTFOUND'));
    const catalog = await openOrAwait(opening);
    await catalog.close();
    expect(timers).toEqual([]);
  });

  test.each(['28P01', '3D000', 'DEPTH_ZERO_SELF_SIGNED_CERT'])(
    'the error %s fails only a first start',
    async (code) => {
      const { opening } = openingAfter(rejection(code), rejection(code));
      await expect(openOrAwait(opening)).rejects.toThrow(code);
      await expect((await openOrAwait({ ...opening, hasData: true })).ping()).rejects.toThrow(code);
    },
  );

  test('a damaged file fails no start, and tables of a later release fail every start', async () => {
    const { opening } = openingAfter(
      new TidelineError('storage-damaged', 'damaged'),
      new TidelineError('unsupported-version', 'later'),
    );
    await expect((await openOrAwait(opening)).ping()).rejects.toThrow('damaged');
    await expect(openOrAwait({ ...opening, hasData: true })).rejects.toThrow('later');
  });
});
