/** A process of the benchmark `quota`. For each message it makes that many calls at once, and answers with what became of them. */
import { TidelineClient } from '#client';
import { QUOTA, balances } from './quota-views.js';

export interface CallerAnswer {
  readonly stored: number;
  /** Transactions that were sent, also those that were rejected. */
  readonly transactions: number;
}

class UsedUp extends Error {}

const client = await TidelineClient.connect({ addresses: process.argv.slice(2) });
let transactions = 0;
const writer = client['writer'];
const transaction = writer.transaction.bind(writer);
writer.transaction = (...given) => (transactions++, transaction(...given));

const use = (key: string, idempotencyKey: string): Promise<number> =>
  client
    .view(balances)
    .decide(
      key,
      (units) => {
        if (units >= QUOTA) throw new UsedUp();
        return { type: 'used', value: { units: 1 } };
      },
      { idempotencyKey },
    )
    .then(
      () => 1,
      (error: unknown) => (error instanceof UsedUp ? 0 : Promise.reject(error)),
    );

process.on('message', async ({ key, calls }: { key: string; calls: number }) => {
  transactions = 0;
  const stored = await Promise.all(Array.from({ length: calls }, (_, i) => use(key, `${process.pid}-${i}`)));
  process.send!({ stored: stored.reduce((sum, one) => sum + one, 0), transactions } satisfies CallerAnswer);
});
process.on('disconnect', () => void client.close());
process.send!('connected');
