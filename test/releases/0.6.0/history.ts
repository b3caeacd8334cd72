import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
import { TIDELINE } from '../../support/command-line.js';
import { startPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';
import { DAY_MS, LAST_TITLE, writeViews, type DELAY_MS } from './contents.js';
import { Shop } from './shop.js';

const TABLES = `
  CREATE TABLE payments (id int, at timestamptz, region text NOT NULL, cents int NOT NULL, PRIMARY KEY (id, at));
  INSERT INTO payments VALUES (1, '2026-03-01Z', 'eu', 500), (2, '2026-03-02Z', 'eu', 50), (3, '2026-03-03Z', 'us', 70), (4, '2026-03-04Z', 'us', 9)`;

const CHANGES = `
  UPDATE payments SET region = 'us' WHERE id = 2;
  UPDATE payments SET region = 'eu' WHERE id = 3`;

const writeRelations = async (shop: Shop): Promise<void> => {
  await shop.signUp('old-ann', { email: 'ann@example.com', isDeleted: true });
  for (const key of ['ann', 'bob', 'eve', 'kim']) await shop.signUp(key);
  for (const key of ['app', 'old', 'web']) await shop.append('projects', { key, value: { state: 'open' } });
  await shop.report('i1', { priority: 3, assignee: 'eve' });
  await shop.report('i2', { priority: 1, assignee: 'kim' });
  await shop.report('i3', { project: 'app', author: 'bob' });
  await shop.report('i4', { project: 'old' });
};

const sellLate = async (shop: Shop, item: string, price: number): Promise<void> => {
  const before = (await shop.values('late-sales', 'ann')).length;
  await shop.sell(item, price, Date.now() - 2 * DAY_MS);
  await shop.awaitValues('late-sales', 'ann', before + 1);
};

/** Only logs that are written in quick succession, and beside others, use the journal. */
const writeThroughJournal = async (shop: Shop): Promise<void> => {
  for (const title of ['first', 'second', 'third', 'fourth', LAST_TITLE]) {
    await shop.append('projects', { key: 'web', value: { state: 'busy' } });
    await shop.report('i5', { title, priority: 2 });
  }
};

/**
 * Writes what the data folder and the backup share into `data` below the folder, and kills the node. It needs PostgreSQL's server.
 * The snapshots have three sales in an open window, a late one and a waiting one. The second late sale, the second waiting one, the
 * deletions and PostgreSQL's changes are only in the logs. `afterPart` runs after the snapshots, and at the end.
 */
export const writeHistory = async (folder: string, afterPart?: (shop: Shop) => Promise<unknown>): Promise<void> => {
  const postgres = await startPostgres();
  let node: ReleaseNode | undefined;
  const start = async (delay: keyof typeof DELAY_MS): Promise<Shop> => {
    await node?.stop();
    const options = ['--data-dir', join(folder, 'data'), '--views', writeViews(folder, delay)];
    node = await startReleaseNode([TIDELINE, 'start', ...options, '--postgres', postgres.url]);
    return new Shop(node.basePort);
  };
  try {
    await postgres.sql(TABLES);
    let shop = await start('short');
    await writeRelations(shop);
    await shop.sell('tea', 4.1);
    await shop.sell('mug', 8.2);
    await shop.sell('spoon', 0.1);
    await untilTrue('the window to open', async () => (await shop.keys('stream.daily')).length > 0);
    await shop.awaitWaitingSales(0);
    await sellLate(shop, 'lid', 1);

    shop = await start('long');
    await shop.sell('jug', 8.2);
    await shop.awaitWaitingSales(1);
    deepStrictEqual((await shop.keys('payments')).length, 2);
    for (const view of ['issues', 'payments', 'stream.daily'])
      await shop.ask('POST', `/v1/views/${view}/snapshots`, {});
    await afterPart?.(shop);

    await sellLate(shop, 'tray', 2);
    await shop.sell('straw', 0.2);
    await shop.awaitWaitingSales(2);
    await shop.remove('users', 'eve');
    await shop.remove('projects', 'old');
    await postgres.sql(CHANGES);
    // The node confirms only the position that it has stored.
    const [{ lsn }] = await postgres.sql('SELECT pg_current_wal_lsn() AS lsn');
    const confirmed = 'SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= $1';
    await untilTrue('the position to be stored', async () => (await postgres.sql(confirmed, [lsn])).length > 0);
    await writeThroughJournal(shop);
    await afterPart?.(shop);
  } finally {
    // Only a killed node leaves a journal.
    await node?.stop('SIGKILL');
    await postgres.stop();
  }
};
