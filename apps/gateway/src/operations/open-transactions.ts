import { Type } from 'typebox';
import { TransactionAbort, TransactionList, type ListedTransaction } from '#api';
import type { PlacedTransaction } from '#command-log';
import { json } from '../json/answer-schemas.js';
import { parameters } from '../json/request-schema.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation } from './operation.js';

/** Rounds are left out: they have no id, and the coordinator ends them by itself. */
const listOf = (open: readonly PlacedTransaction[]): ListedTransaction[] => {
  const byId = new Map<string, PlacedTransaction[]>();
  for (const part of open.filter(({ isRound }) => !isRound).toSorted((a, b) => a.since - b.since)) {
    if (!byId.has(part.transactionalId)) byId.set(part.transactionalId, []);
    byId.get(part.transactionalId)!.push(part);
  }
  return [...byId].map(([transactionalId, parts]) => ({
    transactionalId,
    since: new Date(parts[0].since).toISOString(),
    bytes: parts.reduce((sum, { bytes }) => sum + bytes, 0),
    partitions: parts
      .map(({ topic, partition, firstOffset }) => ({ topic, partition, firstOffset: firstOffset || null }))
      .toSorted((a, b) => a.topic.localeCompare(b.topic, 'en') || a.partition - b.partition),
  }));
};

/** Operations that list and abort Kafka's transactions. */
export const openTransactionOperations = ({ transactions }: ProtocolServices) => [
  operation({
    id: 'listTransactions',
    route: 'GET /v1/transactions',
    summary: "Lists Kafka's transactions that are open in partitions whose leaders answer, oldest first",
    description: 'Needs the right `monitor`.',
    answers: { 200: json('The transactions', TransactionList) },
    run: async (_asked, { user }) => {
      user.allowEverywhere('monitor');
      return { json: { transactions: listOf(await transactions.partitions.open()) } satisfies TransactionList };
    },
  }),
  operation({
    id: 'abortTransaction',
    // The id is not in the path, where clients would drop one such as "..".
    route: 'POST /v1/transactions/abort',
    summary: 'Aborts the open transaction of a transactional id and fences its producer, as its timeout would',
    description: 'Needs the right `write` on a topic named like the id.',
    body: parameters({ transactionalId: Type.String({ minLength: 1 }) }),
    answers: { 200: json('Whether a transaction was open', TransactionAbort) },
    run: async ({ transactionalId }, { user }) => {
      user.allowAll('write', transactionalId);
      return { json: { aborted: await transactions.abort(transactionalId) } satisfies TransactionAbort };
    },
  }),
];
