import type { Application } from '../application.js';
import { centsOf, type Event } from '../model.js';
import { rowsOf, type Part } from '../part.js';
import type { Reading } from '../reading.js';

/** A failed handler is retried, as docs/client.md describes. `app.report` judges its error. */
export const FAILURES = { retries: Infinity, backoffMsMax: 1_000, logger: { error: (): void => undefined } };

const bill = (app: Application, reading: Reading): Promise<void> =>
  app.client.consume('orders', { group: 'billing', signal: app.signal, ...FAILURES }, (record, { transaction }) => {
    reading.note(record);
    const { customer, cents } = JSON.parse(String(record.value)) as Event;
    const commands = [{ key: customer, op: { name: 'incrby', args: [cents] } }];
    return app.report('write to ledger', () => transaction('ledger', { commands }));
  });

/** A group of two consumers that adds each item to its customer's bill exactly once. */
export const billing: Part = {
  topics: ['ledger --partitions 2'],
  follow: (app) => {
    const reading = app.reading('the consumer group', 'orders', { isGroup: true });
    return Promise.all([bill(app, reading), bill(app, reading)]);
  },
  expected: (model) => ({ ledger: rowsOf(model.byCustomer('orders'), centsOf) }),
};
