/**
 * Keeps the shop's views with a library or by hand, in a process of its own, so that no other garbage is counted. It answers a batch with
 * the CPU seconds that it took to parse, validate and apply it, and the message `views` with the rows of all views.
 *
 *   node probe.js db-ivm|bare
 */
import { BareShop } from '../peers/bare-shop.js';
import { dbIvmShop } from '../peers/db-ivm-shop.js';
import type { Views } from './model.js';
import { SCHEMAS, type RowIn, type TopicName } from './schemas.js';
import { emptyTables, type Change, type Tables } from './shop.js';

/** Gets a changed row after the tables have it. A new row has no former one, and a deleted row no present one. */
export type RowListener<Row> = (key: string, former: Row | undefined, row: Row | undefined) => void;

export interface InProcessShop {
  readonly views: Views;
  readonly listeners: { readonly [Topic in TopicName]: RowListener<RowIn<Topic>> };
  /** Brings all views up to date at the end of a batch. */
  finishBatch(): void;
}

const tables: Tables = emptyTables();
const shop: InProcessShop = process.argv[2] === 'bare' ? new BareShop(tables) : dbIvmShop();

const store = <Topic extends TopicName>(topic: Topic, { key, value }: Change): void => {
  const rows = tables[topic];
  const former = rows.get(key);
  const row = value === null ? undefined : (SCHEMAS[topic].parse(JSON.parse(value)) as RowIn<Topic>);
  if (row === undefined) rows.delete(key);
  else rows.set(key, row);
  shop.listeners[topic](key, former, row);
};

const cpuSecondsOf = (batch: readonly Change[]): number => {
  const before = process.cpuUsage();
  for (const change of batch) store(change.topic, change);
  shop.finishBatch();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1e6;
};

process.on('message', (message: readonly Change[] | 'views') =>
  process.send!(message === 'views' ? shop.views : cpuSecondsOf(message)),
);
process.once('disconnect', () => process.exit());
