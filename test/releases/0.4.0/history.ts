import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { untilTrue } from '../../support/until-true.js';
import { beginPayment, connectProducer } from './contents.js';
import type { Shop } from './shop.js';

/** Ann pays twice: with a transaction of each kind. A further one of Kafka's is aborted. */
const payTwice = async (shop: Shop, cents: number, left: number): Promise<void> => {
  await shop.payFromAccount('ann', { cents, left });
  const producer = await connectProducer(shop.basePort, 'till');
  await (await beginPayment(producer, 'ann', 2 * cents)).commit();
  await (await beginPayment(producer, 'ann', 9_000)).abort();
  await producer.disconnect();
};

/**
 * Writes what the data folder and the backup share. Ann pays 100 and 200, and that log is trimmed, so only snapshots have its states.
 * Then `release` starts version 2 of the projection, and she pays 10 and 20.
 */
export const writeHistory = async (first: Shop, logDir: string, release: () => Promise<Shop>): Promise<Shop> => {
  await payTwice(first, 100, 900);
  const [{ group }]: { group: number }[] = (await first.ask('GET', '/v1/topics/payments'))['partitions'];
  await first.ask('PATCH', '/v1/topics/payments', { retention: { ms: 1000 } });
  await untilTrue(
    'the log of payments to be trimmed',
    async () => {
      // Further writes cause the snapshots that cover the first segment.
      await first.pay('passer-by', 0);
      return !existsSync(join(logDir, `group-${String(group).padStart(10, '0')}/00000000000000000001.log`));
    },
    60_000,
  );
  await first.ask('PATCH', '/v1/topics/payments', { retention: { ms: null } });
  const shop = await release();
  await untilTrue('version 2 to serve', async () => typeof (await shop.entry('totals', 'ann')) === 'object');
  await payTwice(shop, 10, 890);
  return shop;
};
