import { askNode, type ReleaseNode } from '../release-node.js';
import { paid } from './contents.js';

/** The application's calls to a node's REST port. */
export class Shop {
  readonly ask: ReleaseNode['ask'];

  constructor(readonly basePort: number) {
    this.ask = askNode(`http://127.0.0.1:${basePort}`);
  }

  entry(view: string, key: string): Promise<unknown> {
    return this.ask('GET', `/v1/views/${view}/entries/${key}`);
  }

  /** Returns the values of one key's records. Kafka's records have no content type, so their values are text. */
  async values(topic: string, key: string): Promise<unknown[]> {
    const records: { key: string; value: unknown }[] = [];
    // A page ends with its segment, and the restore of an old backup begins a new one.
    for (let from: string | number = 'earliest', isLast = false; !isLast;) {
      const page = await this.ask('GET', `/v1/topics/${topic}/records?from=${from}&limit=1000`);
      records.push(...(page['records'] as typeof records));
      isLast = page['nextOffset'] === from || page['nextOffset'] > page['commitOffset'];
      from = page['nextOffset'] as number;
    }
    return records.filter((record) => record.key === key).map(({ value }) => value);
  }

  pay(key: string, cents: number): Promise<unknown> {
    return this.ask('POST', '/v1/topics/payments/records', { records: [paid(key, cents)] });
  }

  /** Appends a payment and sets the customer's account, in one of Tideline's own transactions. */
  payFromAccount(key: string, { cents, left }: { readonly cents: number; readonly left: number }): Promise<unknown> {
    const commands = [
      { topic: 'payments', ...paid(key, cents) },
      { topic: 'accounts', key, value: left },
    ];
    return this.ask('POST', '/v1/transactions', { commands });
  }
}
