import type { Command } from 'commander';
import type { ListedTransaction, TransactionAbort, TransactionList } from '#api';
import { printObject, printRows, sizeText } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';
import { terminalText } from '../terminal-text.js';

const PARTITIONS_SHOWN = 8;

const rowOf = ({ transactionalId: id, since, bytes, partitions }: ListedTransaction): Record<string, unknown> => {
  const shown = partitions.slice(0, PARTITIONS_SHOWN).map(({ topic, partition }) => `${topic}/${partition}`);
  const more = partitions.length > shown.length ? ` and ${partitions.length - shown.length} more` : '';
  return { id, since, size: sizeText(bytes), partitions: shown.join(', ') + more };
};

/** `tideline transaction list|abort`. */
export const registerTransactionCommands = (program: Command): void => {
  const transaction = program.command('transaction').description("Kafka's open transactions: list, abort");

  transaction
    .command('list')
    .description('list the open transactions and their partitions, oldest first')
    .action(async (_options: unknown, command: Command) => {
      const format = formatOf(command);
      const { transactions } = await restJson<TransactionList>(command, 'GET', '/v1/transactions');
      printRows(format, transactions.map(format === 'json' ? (each) => ({ ...each }) : rowOf));
    });

  transaction
    .command('abort')
    .description("abort a producer's open transaction and fence the producer, as its timeout would")
    .argument('<id>', "the producer's transactional.id")
    .action(async (transactionalId: string, _options: unknown, command: Command) => {
      const format = formatOf(command);
      const { aborted } = await asWrite(
        restJson<TransactionAbort>(command, 'POST', '/v1/transactions/abort', { transactionalId }),
      );
      if (format === 'json') return printObject(format, { transactionalId, aborted });
      const id = terminalText(transactionalId);
      console.log(aborted ? `the transaction of ${id} is aborted` : `${id} has no open transaction`);
    });
};
