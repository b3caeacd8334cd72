import { partitionOf } from '#kernel';
import { GAP_MS, IS_BAD, userOf, type Item, type Order, type Priced, type Visit } from './pipeline.js';
import type { Logged } from './topic-records.js';

/* What the streams of pipeline.ts must make of their sources' logs, computed without the code of streams. */

export interface Made {
  readonly id: string;
  readonly by: number;
}

/** An event or a timer. */
export interface Cause {
  /** The id of its dead letter. */
  readonly id: string;
  readonly key: string;
  /** Null for a timer whose state has moved in a split, since it may have run in either partition. */
  readonly partition: number | null;
  /** Within one millisecond timers come before events. A timer has the offset of its key's last event. */
  readonly place: readonly [logTime: number, isEvent: 0 | 1, offset: number];
  readonly fails: boolean | 'by its row';
  readonly records: readonly DueRecord[];
}

export interface DueRecord {
  readonly id: string;
  /** Returns the key and the value. Only the version and the looked-up row are taken from the value that has arrived. */
  readonly as: (arrived: Made) => readonly [string, object];
}

const eventOf = ({ value: { id }, key, partition, logTime, offset }: Logged<{ readonly id: string }>) =>
  ({ id, key, partition, place: [logTime, 1, offset] }) as const;

export const rekeyed = (orders: readonly Logged<Order>[]): Cause[] =>
  orders.map((event) => {
    const { order, parts } = event.value;
    const items = Array.from({ length: parts }, (_, part) => ({ id: `${order}.${part}`, order, part }));
    return {
      ...eventOf(event),
      fails: items.some(IS_BAD.part),
      records: items.map((item) => ({ id: item.id, as: ({ by }) => [userOf(item, by), { ...item, by }] })),
    };
  });

/** Every timer runs in the end. `partitions` is the last count of the source. */
export const counted = (items: readonly Logged<Item>[], partitions: number): Cause[] => {
  const causes: Cause[] = [];
  const visit = (key: string, value: Omit<Visit, 'by'>): DueRecord[] => [
    { id: value.id, as: ({ by }) => [key, { ...value, by }] },
  ];
  for (const key of new Set(items.map((item) => item.key))) {
    let timers: Cause[] = [];
    let count = 0;
    for (const event of items.filter((item) => item.key === key)) {
      while (timers.length > 0 && timers[0].place[0] <= event.logTime) causes.push(timers.shift()!);
      if (timers.length === 0) count = 0;
      const { id, order } = event.value;
      const fails = IS_BAD.item(event.value);
      causes.push({ ...eventOf(event), fails, records: visit(key, { id, order, items: count + 1 }) });
      if (fails) continue;
      const user = { id, items: ++count };
      const partition = partitionOf(Buffer.from(key), partitions) === event.partition ? event.partition : null;
      timers = (IS_BAD.user(user) ? [`${id}/idle`] : [`${id}/idle`, `${id}/idle/gone`]).map((timer, i) => ({
        id: timer,
        key,
        partition,
        place: [event.logTime + (i + 1) * GAP_MS, 0, event.offset],
        fails: IS_BAD.user(user),
        records: visit(key, { id: timer, order: null, items: user.items }),
      }));
    }
    causes.push(...timers);
  }
  return causes;
};

export const priced = (visits: readonly Logged<Visit>[]): Cause[] =>
  visits.map((event) => {
    const as: DueRecord['as'] = (arrived) => [
      event.key,
      { ...event.value, by: arrived.by, price: (arrived as Priced).price },
    ];
    return { ...eventOf(event), fails: 'by its row', records: [{ id: event.value.id, as }] };
  });
