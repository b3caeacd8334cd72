import { describe, expect, test } from '@jest/globals';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import { LogEnd, QUIET_AFTER_REPEATS } from './log-end.js';

const WATCHED = ['orders'];

/** Answers the statements of `LogEnd` by their names. A stamp is the first watched value and the catalog's version. */
class FakeConnection {
  readonly statements: string[] = [];
  position = '0/10';
  private endedTransactions = 0;
  private catalogVersion = 1;

  commit(): void {
    this.endedTransactions++;
  }

  migrate(): void {
    this.catalogVersion++;
    this.commit();
  }

  async rows<Row>(_sql: string, values: readonly unknown[] = [], name = ''): Promise<Row[]> {
    this.statements.push(name);
    const snapshot = `${this.endedTransactions}:${this.endedTransactions}:`;
    const positions = { inserted: this.position, flushed: this.position, snapshot };
    const stamp = values.at(-1) === snapshot ? null : `${String(values[0])} ${this.catalogVersion}`;
    return [(name === 'end' ? { ...positions, stamp } : positions) as Row];
  }

  close(): void {}
}

const afterQuietPeriod = async (): Promise<{ connection: FakeConnection; end: LogEnd }> => {
  const connection = new FakeConnection();
  const time = new VirtualTime();
  const end = new LogEnd(connection, { reached: 0 }, { clock: time, scheduler: time });
  for (let i = 0; i <= QUIET_AFTER_REPEATS; i++) await end.ask(WATCHED);
  connection.statements.length = 0;
  return { connection, end };
};

describe('the end of the log', () => {
  test('is asked of a quiet database without the stamp, and still moves with an open transaction', async () => {
    const { connection, end } = await afterQuietPeriod();
    connection.position = '0/20';
    expect(await end.ask(WATCHED)).toEqual({ position: 0x20, stamp: 'orders 1' });
    expect(connection.statements).toEqual(['positions']);
  });

  test('has the stamp of a migration that ends a quiet period without moving the position, for every caller', async () => {
    const { connection, end } = await afterQuietPeriod();
    connection.migrate();
    const answers = await Promise.all([end.ask(WATCHED), end.stamp(WATCHED)]);
    expect(answers).toEqual([{ position: 0x10, stamp: 'orders 2' }, 'orders 2']);
  });

  test('has the stamp of other watched values, although no transaction has ended', async () => {
    const { connection, end } = await afterQuietPeriod();
    expect(await end.stamp(['lines'])).toBe('lines 1');
    expect(connection.statements).toEqual(['end']);
  });

  test('takes one round trip under steady commits, except for the first question after a quiet period', async () => {
    const { connection, end } = await afterQuietPeriod();
    const questions = 30;
    for (let i = 0; i < questions; i++) {
      if (i % 3 === 0) connection.commit();
      await end.ask(WATCHED);
    }
    expect(connection.statements).toEqual(['positions', ...Array.from({ length: questions }, () => 'end')]);
  });
});
