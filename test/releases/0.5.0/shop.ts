import { untilTrue } from '../../support/until-true.js';
import { Shop as EarlierShop } from '../0.4.0/shop.js';

/** The application's calls to a node's REST port. */
export class Shop extends EarlierShop {
  append(topic: string, ...records: object[]): Promise<unknown> {
    return this.ask('POST', `/v1/topics/${topic}/records`, { records });
  }

  /** Appends an event of Ann whose value is a string. REST takes that with its quotes. */
  appendText(topic: string, text: string): Promise<unknown> {
    return this.append(topic, { key: 'ann', type: 'made', value: JSON.stringify(text) });
  }

  /** Returns the key and the value of each match, in the query's order. */
  async find(view: string, query: object = {}, consistency = 'linearizable'): Promise<[string, unknown][]> {
    const page = await this.ask('POST', `/v1/views/${view}/find?consistency=${consistency}`, query);
    return (page['entries'] as { key: string; value: unknown }[]).map(({ key, value }) => [key, value]);
  }

  /** Waits until a key has at least so many records, and returns the values of all. */
  async awaitValues(topic: string, key: string, count: number): Promise<unknown[]> {
    await untilTrue(
      `${count} records of ${key} in ${topic}`,
      async () => (await this.values(topic, key)).length >= count,
    );
    return this.values(topic, key);
  }

  /** Returns the number of events that wait in the stream `numbered`. */
  async waitingEvents(): Promise<number> {
    return (await this.ask('GET', '/v1/views/stream.numbered'))['stream']['clock']['waitingEvents'];
  }
}
