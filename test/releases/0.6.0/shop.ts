import { untilTrue } from '../../support/until-true.js';
import { Shop as EarlierShop } from '../0.5.0/shop.js';

export interface Issue {
  readonly title: string;
  readonly project: string;
  readonly author: string;
  readonly assignee: string | null;
  readonly priority: number;
}

/** The application's calls to a node's REST port. */
export class Shop extends EarlierShop {
  signUp(key: string, { email = `${key}@example.com`, isDeleted = false } = {}): Promise<unknown> {
    return this.append('users', { key, value: { email, isDeleted } });
  }

  report(key: string, issue: Partial<Issue>): Promise<unknown> {
    const value: Issue = { title: key, project: 'web', author: 'ann', assignee: null, priority: 1, ...issue };
    return this.append('issues', { key, value });
  }

  remove(topic: string, key: string): Promise<unknown> {
    return this.ask('DELETE', `/v1/views/${topic}/entries/${key}`);
  }

  /** Appends a sale to Ann. */
  sell(item: string, price: number, timestamp?: number): Promise<unknown> {
    return this.append('sales', { key: 'ann', type: 'sold', value: { item, price }, timestamp });
  }

  async keys(view: string, query?: object): Promise<string[]> {
    return (await this.find(view, query)).map(([key]) => key);
  }

  /** Waits until exactly so many sales wait in the stream `daily`. */
  awaitWaitingSales(count: number): Promise<void> {
    return untilTrue(`${count} sales to wait`, async () => {
      const { stream } = await this.ask('GET', '/v1/views/stream.daily');
      return stream['clock']?.['waitingEvents'] === count;
    });
  }
}
