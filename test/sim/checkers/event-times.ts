import type { Item, Order, Visit } from '../streams/pipeline.js';
import type { Timed } from '../streams/send-times.js';
import type { Logged } from '../streams/topic-records.js';
import { must } from '../violation.js';

const INVARIANT = 86;

/**
 * 86: a state behind a rekeying takes a live event between its send time and its log time in the first topic, however long the way has
 * taken. It takes the events of one first partition in their order. No default read changes that.
 *
 * The records must be by their offsets. Invariant 72 checks that the states and timers agree with these times.
 */
export const checkEventTimes = (
  orders: readonly Timed<Order>[],
  items: readonly Logged<Item>[],
  visits: readonly Logged<Visit>[],
): void => {
  const byNumber = new Map(orders.map((event) => [event.value.order, event]));
  const offsets = new Map(items.map(({ value, offset }) => [value.id, offset]));
  const lastOffsets = new Map<string, number>();
  for (const { key, value } of visits) {
    const { id, order, time } = value;
    if (order === null) continue;
    const { time: earliest, logTime: latest, partition } = byNumber.get(order)!;
    must(time >= earliest && time <= latest, INVARIANT, () => `${id} counts at ${time}, not ${earliest} to ${latest}`);
    const [lane, offset] = [`from partition ${partition} to ${key}`, offsets.get(id)!];
    must(offset > (lastOffsets.get(lane) ?? 0), INVARIANT, () => `${id} counts after a later item ${lane}`);
    lastOffsets.set(lane, offset);
  }
};
