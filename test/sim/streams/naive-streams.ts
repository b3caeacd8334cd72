import { partitionOf } from '#kernel';
import { GAP_MS, IS_BAD, userOf, type Item, type Order, type Priced, type Visit } from './pipeline.js';
import type { Logged } from './topic-records.js';

/* What the streams of pipeline.ts must make of their sources' logs, computed without the code of streams. */

export interface Made {
  readonly id: string;
  readonly by: number;
}

/** Within one millisecond timers come before events. A timer has the offset of its key's last event. */
type Place = readonly [time: number, isEvent: 0 | 1, version: number, offset: number];

const NEVER = 2 ** 50;

/** Compares places, which may be followed by further numbers. */
export const compareRanks = (a: readonly number[], b: readonly number[]): number =>
  a.map((each, i) => each - b[i]).find((step) => step !== 0) ?? 0;

/** An event or a timer. */
export interface Cause {
  /** The id of its dead letter. */
  readonly id: string;
  readonly key: string;
  /** Null for a timer or a waiting event whose key has moved in a split, since it may have run in either partition. */
  readonly partition: number | null;
  readonly place: Place;
  readonly fails: boolean | 'by its row';
  readonly records: readonly DueRecord[];
}

export interface DueRecord {
  readonly id: string;
  /** Returns the key and the value. Only the version and the looked-up row are taken from the value that has arrived. */
  readonly as: (arrived: Made) => readonly [string, object];
}

const eventOf = ({ value: { id }, key, partition, logTime, offset }: Logged<{ readonly id: string }>) =>
  ({ id, key, partition, place: [logTime, 1, 0, offset] }) as const;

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

/**
 * Every timer runs in the end. `partitions` is the last count of the source. A live event's time is only bounded (invariant 86), so it is
 * taken from its record in `arrived`, and so is the order within a millisecond. An item without a record comes after all others.
 */
export const counted = (
  items: readonly Logged<Item>[],
  partitions: number,
  arrived: readonly Logged<Visit>[],
): Cause[] => {
  const causes: Cause[] = [];
  const visit = (key: string, value: Omit<Visit, 'by'>): DueRecord[] => [
    { id: value.id, as: ({ by }) => [key, { ...value, by }] },
  ];
  const places = new Map<string, Place>(
    arrived.map(({ value, offset }) => [value.id, [value.time, 1, value.by, offset]]),
  );
  const placeOf = ({ value, offset }: Logged<Item>): Place => places.get(value.id) ?? [NEVER, 1, 0, offset];
  const inOrder = items.toSorted((a, b) => compareRanks(placeOf(a), placeOf(b)));
  for (const key of new Set(items.map((item) => item.key))) {
    let timers: Cause[] = [];
    let count = 0;
    for (const event of inOrder.filter((item) => item.key === key)) {
      const place = placeOf(event);
      const [time] = place;
      while (timers.length > 0 && timers[0].place[0] <= time) causes.push(timers.shift()!);
      if (timers.length === 0) count = 0;
      const { id, order } = event.value;
      const fails = IS_BAD.item(event.value);
      const partition = partitionOf(Buffer.from(key), partitions) === event.partition ? event.partition : null;
      causes.push({ id, key, partition, place, fails, records: visit(key, { id, order, items: count + 1, time }) });
      if (fails) continue;
      const user = { id, items: ++count };
      timers = (IS_BAD.user(user) ? [`${id}/idle`] : [`${id}/idle`, `${id}/idle/gone`]).map((timer, i) => ({
        id: timer,
        key,
        partition,
        place: [time + (i + 1) * GAP_MS, 0, 0, event.offset],
        fails: IS_BAD.user(user),
        records: visit(key, { id: timer, order: null, items: user.items, time: time + (i + 1) * GAP_MS }),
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
