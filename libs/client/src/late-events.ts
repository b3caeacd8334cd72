import { NO_OFFSET, TidelineError } from '#kernel';
import { aheadMsOf } from '#views';
import { gatewayServiceV1 } from '#wire';
import type { GatewayRouter } from './routing/gateway-router.js';

/** An event that came too late for a stream. */
export interface ListedLateEvent {
  /** The event's position in the stream's source. */
  readonly partition: number;
  readonly offset: number;
  /** The key and the value are null if the user may not read the source. */
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly type: string | null;
  readonly timestamp: number;
  /** How far the stream's time had passed the event. It is 0 if the event came in time by its timestamp. */
  readonly lateMs: number;
  /** Present if the timestamp was more than five minutes ahead of the append, by this much. */
  readonly aheadMs?: number;
}

export const readLateEvents = async (
  router: GatewayRouter,
  view: string,
  limit: number,
): Promise<ListedLateEvent[]> => {
  if (!Number.isSafeInteger(limit) || limit < 1)
    throw new TidelineError('bad-request', `limit is a whole number from 1, not ${limit}`);
  const listed: ListedLateEvent[] = [];
  let after = { partition: 0, offset: NO_OFFSET };
  while (listed.length < limit) {
    const page = { view, after, limit: limit - listed.length };
    const { events, more } = await router.ask(
      gatewayServiceV1.lateEvents,
      (timeoutMs: number) => ({ ...page, timeoutMs }),
      null,
    );
    for (const { partition, offset, key, value, type, late, logTime } of events) {
      const aheadMs = aheadMsOf({ timestamp: late!.timestamp, logTime });
      listed.push({ partition, offset, key, value, type, ...late!, ...(aheadMs > 0 && { aheadMs }) });
      after = { partition, offset };
    }
    if (!more) break;
  }
  return listed;
};
