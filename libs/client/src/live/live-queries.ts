import { TidelineError } from '#kernel';
import { ItemStream, type ItemBatch } from '#net';
import { Observable, type Subscriber } from 'rxjs';
import { inSubscriberContext } from '../caller-context.js';
import { untilAborted } from '../resuming-stream.js';
import { refuseInLive } from './current-run.js';
import { LiveQuery, type Cause, type LiveParts } from './live-query.js';
import { RunLane } from './run-lane.js';

export interface LiveOptions {
  /** The least time from the end of one run to the start of the next, 0 … 3,600,000 ms. Default 10. */
  readonly pauseMs?: number;
  /**
   * Whether each result must have been true at one moment. Default true. With false, a result may mix moments until the next run corrects
   * it. The query then needs no pins, and busy data give more results. That suits a dashboard of busy counters, but no function that checks rights.
   */
  readonly atOneMoment?: boolean;
  /** Ends the stream at once, without an error. */
  readonly signal?: AbortSignal;
}

const PAUSE_MS = 10;
const PAUSE_MS_MAX = 3_600_000;

/** The live queries of one client. */
export class LiveQueries {
  readonly lanes: Readonly<Record<Cause, RunLane>>;
  private readonly open = new Set<Subscriber<never>>();
  private isClosed = false;

  constructor(readonly parts: LiveParts) {
    const lane = (): RunLane => new RunLane(parts.scheduler);
    this.lanes = { subscribed: lane(), changed: lane(), restarted: lane() };
  }

  /** @throws TidelineError `bad-option` */
  stream<Result>(
    read: () => Result,
    { pauseMs = PAUSE_MS, atOneMoment = true, signal }: LiveOptions,
  ): ItemStream<Awaited<Result>> {
    if (typeof read !== 'function')
      throw new TidelineError('bad-option', 'live takes a function, as live(() => users.get(id)), and not its result');
    if (!(typeof pauseMs === 'number' && pauseMs >= 0 && pauseMs <= PAUSE_MS_MAX))
      throw new TidelineError('bad-option', `pauseMs is ${pauseMs}; 0 to ${PAUSE_MS_MAX} is allowed`);
    const batches = new Observable<ItemBatch<Awaited<Result>>>((subscriber) => {
      refuseInLive('subscribe to live');
      if (this.isClosed) return subscriber.complete();
      const query = new LiveQuery(this, read, { pauseMs, atOneMoment }, subscriber);
      this.open.add(subscriber);
      return () => {
        this.open.delete(subscriber);
        query.close();
      };
    });
    return new ItemStream(batches.pipe(untilAborted(signal), inSubscriberContext()), signal);
  }

  close(): void {
    this.isClosed = true;
    for (const subscriber of this.open) subscriber.complete();
  }
}
