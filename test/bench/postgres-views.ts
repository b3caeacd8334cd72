import { z } from 'zod';
import { count, sum, table, topic } from '#views';

const account = z.object({ bid: z.int(), abalance: z.int() });

export const accounts = topic('accounts', { value: account, postgres: { table: 'pgbench_accounts' } });
export const tellers = topic('tellers', {
  value: z.object({ tbalance: z.int() }),
  postgres: { table: 'pgbench_tellers' },
});
export const branches = topic('branches', {
  value: z.object({ bbalance: z.int() }),
  postgres: { table: 'pgbench_branches' },
});
export const audit = topic('audit', { events: { sent: z.int() }, postgres: { messages: 'audit' } });
/** A topic of the cluster's own, whose reads are compared with those of a followed one. */
export const ownAccounts = topic('own-accounts', { value: account });

export const balances = table(accounts)
  .groupBy(({ bid }) => ({ bid }))
  .aggregate({ accounts: count(), balance: sum(({ abalance }) => abalance) })
  .view({ name: 'balances', version: 1 });
