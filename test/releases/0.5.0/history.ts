import { deepStrictEqual, rejects } from 'node:assert';
import { join } from 'node:path';
import { TIDELINE } from '../../support/command-line.js';
import { startPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';
import { ClickBroker } from './click-broker.js';
import { writeViews } from './contents.js';
import { Shop } from './shop.js';

const TABLES = `
  CREATE TABLE orders (id int PRIMARY KEY, customer text NOT NULL, cents int NOT NULL);
  CREATE TABLE outbox (id serial PRIMARY KEY, key text, type text, value jsonb);
  INSERT INTO orders VALUES (1, 'ann', 500), (2, 'bob', 50), (3, 'bob', 9000)`;

const CHANGES = `
  UPDATE orders SET cents = 60 WHERE id = 2;
  DELETE FROM orders WHERE id = 3;
  INSERT INTO orders VALUES (4, 'ann', 200);
  INSERT INTO outbox (key, type, value) VALUES ('ann', 'sent', '{"order": 1}')`;

const writeWithFirstSchema = async (shop: Shop): Promise<void> => {
  for (const [i, key] of ['ann', 'bob', 'eve', 'kim'].entries()) {
    await shop.append('users', { key, value: { email: `${key}@example.com` } });
    await shop.append('reviews', { key: `r${i + 1}`, value: { author: key, tags: ['tea'], stars: 4 - i } });
    await shop.append('payments', { key, type: 'paid', value: { amount: 100 * (i + 1) } });
  }
  await shop.append('plans', { key: 'large', value: { amount: 900 } });
};

const writeWithSecondSchema = async (shop: Shop): Promise<void> => {
  await shop.pay('ann', 150);
  await shop.append('plans', { key: 'small', value: { cents: 300 } });
  await shop.append('reviews', { key: 'r5', value: { author: 'ann', tags: ['rice', 'tea'], stars: 1 } });
  await shop.append('reviews', { key: 'r6', value: { author: 'ann', tags: ['rice'], stars: 5 } });
  await rejects(shop.append('users', { key: 'twin', value: { email: 'ann@example.com' } }), /not-unique/);
};

const erase = async (shop: Shop, key: string): Promise<void> => {
  for (const topic of ['users', 'payments']) await shop.ask('POST', `/v1/topics/${topic}/erase`, { key });
};

/** While Kafka is down, an earlier click may still come. So a call waits in the stream `numbered`. */
const addWaitingCall = async (shop: Shop, value: string): Promise<void> => {
  const before = await shop.waitingEvents();
  await shop.appendText('calls', value);
  await untilTrue('the call to wait', async () => (await shop.waitingEvents()) > before);
};

/**
 * Writes what the data folder and the backup share into `data` below the folder, and kills the node. It needs PostgreSQL's server.
 * Eve's erasure and the first waiting call are in snapshots. Kim's erasure, the second call and PostgreSQL's changes are only in the logs.
 * `afterPart` runs after the snapshots, and at the end.
 */
export const writeHistory = async (folder: string, afterPart?: (shop: Shop) => Promise<unknown>): Promise<void> => {
  const postgres = await startPostgres();
  const kafka = await ClickBroker.start();
  let node: ReleaseNode | undefined;
  const start = async (version: 1 | 2): Promise<Shop> => {
    await node?.stop();
    const options = ['--data-dir', join(folder, 'data'), '--views', writeViews(folder, version)];
    node = await startReleaseNode([TIDELINE, 'start', ...options, '--postgres', postgres.url, ...kafka.options]);
    return new Shop(node.basePort);
  };
  try {
    await postgres.sql(TABLES);
    await writeWithFirstSchema(await start(1));
    const shop = await start(2);
    await shop.awaitValues('orders', '3', 1);
    await shop.awaitValues('steps', 'ann', 2);
    await kafka.close();
    await erase(shop, 'eve');
    deepStrictEqual(await shop.entry('totals', 'kim'), { cents: 400 });
    await addWaitingCall(shop, 'question');
    for (const view of ['users', 'reviews', 'payments', 'totals', 'orders', 'stream.numbered'])
      await shop.ask('POST', `/v1/views/${view}/snapshots`, {});
    await afterPart?.(shop);

    await writeWithSecondSchema(shop);
    await erase(shop, 'kim');
    await addWaitingCall(shop, 'complaint');
    await postgres.sql(CHANGES);
    // The node confirms only the position that it has stored.
    const [{ lsn }] = await postgres.sql('SELECT pg_current_wal_lsn() AS lsn');
    const confirmed = 'SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= $1';
    await untilTrue('the position to be stored', async () => (await postgres.sql(confirmed, [lsn])).length > 0);
    await afterPart?.(shop);
    deepStrictEqual(await shop.values('steps', 'ann'), ['1 home', '2 cart']);
  } finally {
    // A killed node leaves the most to its next start.
    await node?.stop('SIGKILL');
    await kafka.close();
    await postgres.stop();
  }
};
