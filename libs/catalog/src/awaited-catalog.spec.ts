import { describe, expect, test } from '@jest/globals';
import { TidelineError, asLogTime, asOffset, asPartitionId, type Scheduler } from '#kernel';
import { openOrAwait } from './awaited-catalog.js';
import { openCatalog, type Catalog } from './catalog.js';

const rejection = (code: string): TidelineError =>
  new TidelineError('not-ready', `the catalog cannot be used: ${code}`, {
    cause: Object.assign(new Error(code), { code }),
  });

/** A database that fails with these errors, one per attempt, and then opens. Time passes when `later` is called. */
const openingAfter = (...errors: Error[]) => {
  const due: (() => void)[] = [];
  const reports: string[] = [];
  const scheduler: Scheduler = {
    after: (_ms, task) => {
      due.push(task);
      return () => void due.splice(due.indexOf(task), 1);
    },
  } as Scheduler;
  const open = async (): Promise<Catalog> => {
    const error = errors.shift();
    if (error !== undefined) throw error;
    return openCatalog('sqlite::memory:');
  };
  const url = 'postgres://u:secret@db/tideline';
  return {
    opening: { url, open, scheduler, report: (message: string) => reports.push(message) },
    due,
    reports,
    later: () => due.shift()!(),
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

describe('a catalog whose server is away when a process starts', () => {
  test('is opened when the server is back; what views need waits for it, reads of the archive are refused', async () => {
    const { opening, reports, later } = openingAfter(rejection('ECONNREFUSED'), rejection('57P03'));
    const catalog = await openOrAwait(opening);
    await expect(catalog.ping()).rejects.toThrow('ECONNREFUSED');
    await expect(catalog.archive.latest('v', entry.key)).rejects.toMatchObject({ code: 'not-ready' });
    const [listed, written] = [catalog.snapshots.list(), catalog.archive.write([entry])];
    later();
    await new Promise(setImmediate);
    await expect(catalog.ping()).rejects.toThrow('57P03');
    later();
    expect(await listed).toEqual([]);
    expect(await written).toBe(1);
    await catalog.ping();
    expect(await catalog.archive.latest('v', entry.key)).toMatchObject({ offset: 1 });
    expect(reports.at(-1)).toBe('the catalog postgres://u:***@db/tideline is open');
    await catalog.close();
    await expect(catalog.ping()).rejects.toThrow();
  });

  test('is not waited for any more when the process stops', async () => {
    const { opening, due } = openingAfter(rejection('ENOTFOUND'));
    const catalog = await openOrAwait(opening);
    const listed = catalog.snapshots.list();
    await catalog.close();
    await expect(listed).rejects.toMatchObject({ code: 'shutting-down' });
    expect(due).toEqual([]);
  });

  test.each(['28P01', '3D000', 'DEPTH_ZERO_SELF_SIGNED_CERT'])('ends the start when it says %s', async (code) => {
    const { opening } = openingAfter(rejection(code));
    await expect(openOrAwait(opening)).rejects.toThrow(code);
  });
});
