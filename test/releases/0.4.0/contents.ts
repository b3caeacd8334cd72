import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import kafkajs, { type Producer } from 'kafkajs';

/** A customer's spree ends after this time without a payment. */
const SPREE_GAP_MS = 5_000;

const TOPICS_AND_STREAMS = `
import { count, events, fold, topic } from 'tideline/views';
import { z } from 'zod';

const paid = z.object({ cents: z.int() });
const log = (name, value) => topic(name, { events: { made: value }, view: { kind: 'none' } });

export const payments = topic('payments', { events: { paid } });
export const accounts = topic('accounts', { partitions: 2, value: z.int().min(0) });
export const receipts = topic('receipts', { value: z.int() });

export const running = events(payments)
  .fold({
    initial: 0,
    on: (before, { cents }, { emit }) => {
      emit(before + cents);
      return before + cents;
    },
  })
  .to(log('running-totals', z.int()), { name: 'running', version: 1 });

export const first = events(payments)
  .deduplicate(50 * 365 * 86_400_000)
  .to(log('first-payments', paid), { name: 'first', version: 1 });

export const sprees = events(payments)
  .sessions(${SPREE_GAP_MS}, { payments: count() })
  .to(log('sprees', z.object({ payments: z.int() })), { name: 'sprees', version: 1 });

const totalsV1 = fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid: (sum, { cents }) => sum + cents } });`;

const TOTALS = {
  1: 'export const totals = totalsV1;',
  2: `
export const totals = fold(payments, {
  name: 'totals',
  version: 2,
  initial: { migrated: 0, cents: 0 },
  on: { paid: (total, { cents }) => ({ ...total, cents: total.cents + cents }) },
  migrate: { from: totalsV1, state: (cents) => ({ migrated: cents, cents }) },
});`,
};

/** Writes the views of an application of this release, with one version of its projection, and returns their path. */
export const writeViews = (folder: string, version: 1 | 2): string => {
  const [path, zod] = [join(folder, 'views.ts'), join(folder, 'node_modules/zod')];
  mkdirSync(join(folder, 'node_modules'), { recursive: true });
  if (!existsSync(zod)) symlinkSync(resolve('node_modules/zod'), zod, 'junction');
  writeFileSync(path, `${TOPICS_AND_STREAMS}\n${TOTALS[version]}`);
  return path;
};

export const paid = (key: string, cents: number) => ({ key, type: 'paid', value: { cents } }) as const;

export const connectProducer = async (basePort: number, transactionalId: string): Promise<Producer> => {
  const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${basePort + 5}`], logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  return producer;
};

/** Begins a Kafka transaction with a payment and its receipt. */
export const beginPayment = async (producer: Producer, key: string, cents: number): Promise<kafkajs.Transaction> => {
  const transaction = await producer.transaction();
  const payment = { key, value: JSON.stringify({ cents }), headers: { 'tideline-type': 'paid' } };
  await transaction.send({ topic: 'payments', messages: [payment] });
  await transaction.send({ topic: 'receipts', messages: [{ key, value: String(cents) }] });
  return transaction;
};
