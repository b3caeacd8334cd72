import type { Scheduler } from '#kernel';
import type { Pin } from '#wire';
import type { PinStop } from '../partition/served-view.js';
import type { SourceReader } from './source-reader.js';

/** A proof follows its pin after a round trip or two. Default reads of the view may wait for it, so the view gives up after this time. */
const PROOF_MS = 500;

/** A cut at which a derived view must publish before it goes on. */
export interface Stop {
  readonly places: ReadonlyMap<SourceReader, Pin['cut'][number]>;
  /** The sum of the offsets, which orders the stops. */
  readonly sum: number;
  isProven: boolean;
  /** Called when the view has published exactly this cut. */
  readonly reach: () => void;
  /** Lets the view go on. */
  readonly end: () => void;
}

/** The pins that a derived view has yet to reach. It applies no run beyond the earliest until all its inputs are there. */
export class PinStops {
  private stops: Stop[] = [];

  constructor(
    private readonly view: { readonly feeds: readonly SourceReader[]; wake(): void },
    private readonly scheduler: Scheduler,
  ) {}

  get next(): Stop | undefined {
    return this.stops.at(0);
  }

  /** Returns null if the pin lacks one of the view's sources. */
  add({ cut }: Pin, reached: () => void): PinStop | null {
    const { view } = this;
    const places = new Map<SourceReader, Pin['cut'][number]>();
    for (const feed of view.feeds) {
      const place = cut.find(
        ({ topicId, partition }) => topicId === feed.target.id && partition === feed.target.partition,
      );
      if (place === undefined) return null;
      places.set(feed, place);
    }
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const end = (): void => {
      if (!this.stops.includes(stop)) return;
      this.stops = this.stops.filter((other) => other !== stop);
      cancel();
      resolve();
      view.wake();
    };
    // The pin may end while the view publishes, which can take many turns.
    const reach = (): void => {
      if (this.stops.includes(stop)) reached();
    };
    const cancel = this.scheduler.after(PROOF_MS, end);
    const sum = [...places.values()].reduce((total, { offset }) => total + offset, 0);
    const stop: Stop = { places, sum, isProven: false, reach, end };
    this.stops = [...this.stops, stop].sort((one, other) => one.sum - other.sum);
    view.wake();
    const prove = (): void => {
      if (!this.stops.includes(stop)) return;
      stop.isProven = true;
      cancel();
      view.wake();
    };
    return { ended, prove, giveUp: end };
  }

  /** Whether the input stands at the next stop, and so must wait for the others. */
  readonly holds = (feed: SourceReader): boolean => feed.input.offset === this.next?.places.get(feed)!.offset;

  /** Ends the stops that an input has passed, because its source had not heard of the pin in time. */
  dropPassed(): void {
    const isPassed = ({ places }: Stop): boolean =>
      [...places].some(([feed, { offset }]) => feed.input.offset > offset);
    for (const stop of this.stops.filter(isPassed)) stop.end();
  }

  endAll(): void {
    for (const stop of this.stops) stop.end();
  }
}
