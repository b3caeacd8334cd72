import { randomUUID } from 'node:crypto';
import { expect } from '@jest/globals';
import type { TidelineClient, TransactionScope } from '#client';

const ACCOUNTS = Array.from({ length: 12 }, (_, i) => `account-${i}`);

/** Transfers between the accounts of one topic, each with a receipt in another. */
export class Bank {
  /** The balances that follow from the acknowledged transfers. */
  private readonly balances = ACCOUNTS.map(() => 0);
  private readonly receipts: string[] = [];
  private begun = 0;

  constructor(
    private readonly client: TidelineClient,
    private readonly topics: { readonly accounts: string; readonly receipts: string },
  ) {}

  get transfers(): number {
    return this.receipts.length;
  }

  async open(): Promise<this> {
    await this.client.transaction((tx) => ACCOUNTS.forEach((key) => tx.set(this.topics.accounts, key, '0')));
    return this;
  }

  readonly transfer = async (): Promise<void> => {
    const cents = ++this.begun;
    const from = cents % ACCOUNTS.length;
    const to = (from + 1 + (cents % 7)) % ACCOUNTS.length;
    const receipt = randomUUID();
    await this.client.transaction(async (tx) => {
      const [paying, paid] = await Promise.all([from, to].map((i) => this.balanceOf(tx, ACCOUNTS[i])));
      tx.set(this.topics.accounts, ACCOUNTS[from], String(paying - cents));
      tx.set(this.topics.accounts, ACCOUNTS[to], String(paid + cents));
      tx.command(this.topics.receipts, receipt, 'incrby', [1]);
    });
    this.balances[from] -= cents;
    this.balances[to] += cents;
    this.receipts.push(receipt);
  };

  /** Checks that the balances add up, while transfers go on. */
  readonly audit = async (): Promise<void> => {
    expect((await this.read()).reduce((sum, each) => sum + each)).toBe(0);
  };

  /** Checks the same without a transaction, in reads one after another. */
  readonly auditAtOneMoment = async (): Promise<void> => {
    const accounts = this.client.view<number>(this.topics.accounts);
    const balances = await this.client.atOneMoment(async () => [
      await accounts.get(ACCOUNTS[0]),
      ...(await accounts.find({ prefix: 'account-' })).entries.flatMap(({ key, value }) =>
        key === ACCOUNTS[0] ? [] : value,
      ),
    ]);
    expect([balances.length, balances.reduce((sum, each) => sum! + each!)]).toEqual([ACCOUNTS.length, 0]);
  };

  /** Checks that each acknowledged transfer has taken effect once, and no other. */
  async expectSettled(): Promise<void> {
    expect(await this.read()).toEqual(this.balances);
    const stored = new Map<string, number>();
    for await (const { key, value } of this.client.view<number>(this.topics.receipts).entries()) stored.set(key, value);
    expect(stored).toEqual(new Map(this.receipts.map((receipt) => [receipt, 1])));
  }

  private read(): Promise<number[]> {
    return this.client.transaction((tx) => Promise.all(ACCOUNTS.map((key) => this.balanceOf(tx, key))));
  }

  private async balanceOf(tx: TransactionScope, key: string): Promise<number> {
    return Number((await tx.get(this.topics.accounts, key))!.text());
  }
}
