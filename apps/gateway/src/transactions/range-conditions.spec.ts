import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import type { CoordinatorTerm, StoreWrite } from '#groups';
import { queryOf, rangeConditionOf } from '#views';
import { encodeTransactionRequest } from '#wire';
import { RoundDecisions } from './round-decisions.js';
import { planOf } from './round-plan.js';
import type { Entrant } from './round-queue.js';
import { rangeFailed } from './transaction-checks.js';
import type { TransactionRequest } from './transaction-request.js';

const range = rangeConditionOf('members', { query: queryOf({ where: { team: 'red' } }), limit: 1 });
const request: TransactionRequest = {
  conditions: [],
  ranges: [range],
  writes: [],
  consumed: null,
  idempotencyKey: 'key',
  retryForMs: 10_000,
};

test('a query of a topic with more than 64 partitions is refused with that limit', () => {
  const planIn = (partitions: number) => planOf(request, (name) => ({ name, id: 'id', partitions }) as LogTopic);
  expect(planIn(64).locks).toHaveLength(64);
  expect(() => planIn(65)).toThrow(
    'a query reads all 65 partitions of topic members, and a transaction has at most 64',
  );
});

test('a request is not sent without its ranges to a program that does not know them', () => {
  expect(() => encodeTransactionRequest(request)).toThrow('a gateway before 0.5.0 knows no queries in transactions');
});

test("a failed range is stored as the answer to a request's late copies, unless it is provisional", async () => {
  const stored: string[] = [];
  const write = async ({ puts = [] }: StoreWrite) => stored.push(...puts.map(({ key }) => key));
  const decisions = new RoundDecisions({ write, confirm: async () => undefined } as unknown as CoordinatorTerm);
  for (const isProvisional of [false, true]) {
    const asked = { ...request, idempotencyKey: `${isProvisional}`, ranges: [{ ...range, isProvisional }] };
    await decisions.refuse(new Map([[{ request: asked, digest: '' } as unknown as Entrant, rangeFailed(range, 0)]]));
  }
  expect(stored).toEqual(['k/false']);
});
