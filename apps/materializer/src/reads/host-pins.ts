import { NO_OFFSET, waitAtMost, type Offset, type Scheduler } from '#kernel';
import type { Position } from '#maps';
import { FormerEntries, PinnedTable, pinLost, type IndexedTable } from '#views';
import { PIN_MS, type Pin } from '#wire';
import type { Account, Tally } from '../memory/accounts.js';
import type { MemoryBudget } from '../memory/memory-budget.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import type { HostedViews } from '../partition/hosted-views.js';
import type { PinStop, ReadablePartition } from '../partition/served-view.js';

/** The time in which a pin is proven and reaches its client. */
const SPARE_MS = 1_000;
/** A read may overtake the message that brings its pin. */
const ARRIVAL_MS = 100;
/** A host with this many pins ends the oldest when it gets another. */
const PINS_MAX = 10_000;
const CHECK_EVERY_MS = 50;
/** The reasons for which the latest pins have ended early are remembered for their readers. */
const REASONS_MAX = 1_000;

export interface HostPinsParts {
  readonly views: HostedViews;
  readonly memory: MemoryBudget;
  readonly scheduler: Scheduler;
}

/** One view on its way to a pin, and then its partitions as they were there. */
interface PinnedView {
  readonly tables: Map<number, PinnedTable>;
  /** The offset at which each partition of a topic or projection stops. */
  readonly offsets: Map<number, Offset>;
  /** Resolves when a derived view has reached the pin, or never will. */
  stopped?: Promise<void>;
}

interface KeptPin {
  readonly topicIds: ReadonlySet<string>;
  readonly views: Map<string, PinnedView>;
  readonly stops: PinStop[];
  readonly endings: (() => void)[];
}

/**
 * The pins that this host keeps. Each named view stops at the pin's offsets when it gets there, and from then on keeps the former entries
 * of the keys that change. No view pauses for that. A view that is already past the offsets does not have the pin, and the gateway asks
 * another host.
 */
export class HostPins implements Account {
  readonly view = '';
  readonly accounts = [this];
  /** The oldest first. */
  private readonly pins = new Map<string, KeptPin>();
  private readonly formers = new Map<IndexedTable, FormerEntries>();
  private readonly reasons = new Map<string, string>();
  private readonly arrivals = new Set<{ readonly id: string; readonly arrived: () => void }>();
  private cancelCheck: (() => void) | null = null;

  constructor(private readonly parts: HostPinsParts) {}

  /** Takes a new pin, or the proof of a known one. */
  add(pin: Pin): void {
    if (this.reasons.has(pin.id)) return;
    const kept = this.pins.get(pin.id) ?? this.begin(pin);
    if (pin.isProven) for (const stop of kept.stops) stop.prove();
    for (const { id, arrived } of this.arrivals) if (id === pin.id) arrived();
  }

  private begin(pin: Pin): KeptPin {
    const { views, scheduler } = this.parts;
    if (this.pins.size >= PINS_MAX) this.endOldest(`a host keeps at most ${PINS_MAX} moments at a time`);
    const kept: KeptPin = {
      topicIds: new Set(pin.cut.map(({ topicId }) => topicId)),
      views: new Map(pin.views.map((name) => [name, { tables: new Map(), offsets: new Map() }])),
      stops: [],
      endings: [scheduler.after(PIN_MS + SPARE_MS, () => this.end(pin.id, null))],
    };
    this.pins.set(pin.id, kept);
    this.cancelCheck ??= scheduler.after(CHECK_EVERY_MS, this.check);
    // Derived views come first, so that they know where to stop before their sources end a run there.
    for (const [name, view] of kept.views) {
      const stop = views.served(name)?.stopAt?.(pin, (tables) => {
        for (const [partition, table] of tables) view.tables.set(partition, this.keep(kept, table, table));
      });
      if (!stop) continue;
      view.stopped = stop.ended;
      kept.stops.push(stop);
      kept.endings.push(() => stop.giveUp());
    }
    // Every view of the topics ends its readers' runs at the pin, since a derived view on any host may read it.
    for (const hostedView of views.values()) {
      if (!kept.topicIds.has(hostedView.topicId)) continue;
      const view = kept.views.get(pin.views.find((name) => views.find(name) === hostedView) ?? '');
      for (const place of pin.cut) {
        const hosted = place.topicId === hostedView.topicId ? hostedView.partitions[place.partition] : null;
        if (hosted) this.stopAt(place, hosted, kept, view);
      }
    }
    return kept;
  }

  private stopAt({ offset, time }: Pin['cut'][number], hosted: HostedPartition, pin: KeptPin, view?: PinnedView): void {
    const { backlog, partition, content } = hosted;
    view?.offsets.set(partition, offset);
    const cancel = backlog.stopAt(offset, () => {
      if (hosted.view.offset !== offset || backlog.isWithinStep) return;
      // A stream's states expire by the stream's own time.
      const logTime = hosted.view.hasOwnTime ? hosted.view.logTime : time;
      view?.tables.set(partition, this.keep(pin, content, { offset, logTime }));
      hosted.atPin.next();
    });
    pin.endings.push(cancel);
    hosted.gathering?.hurry();
  }

  private keep(pin: KeptPin, table: IndexedTable, { offset, logTime }: Position): PinnedTable {
    const formers = this.formers.get(table) ?? new FormerEntries(table);
    this.formers.set(table, formers);
    const pinned = new PinnedTable(formers, { offset, logTime });
    pin.endings.push(() => {
      pinned.release();
      if (!formers.hasPins) this.formers.delete(table);
    });
    return pinned;
  }

  /**
   * Resolves with the offset that a read at the pin must wait for. The read then fails as any other would if the view has halted, or
   * waits behind an open transaction.
   */
  async offsetOf(id: string, { view, partition, timeoutMs }: PinnedRead): Promise<Offset> {
    const { scheduler } = this.parts;
    if (!this.pins.has(id) && !this.reasons.has(id)) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const arrival = { id, arrived: resolve };
      this.arrivals.add(arrival);
      await waitAtMost(scheduler, ARRIVAL_MS, promise);
      this.arrivals.delete(arrival);
    }
    const pinned = this.pins.get(id)?.views.get(view);
    if (pinned?.stopped) await waitAtMost(scheduler, timeoutMs, pinned.stopped);
    return pinned?.offsets.get(partition) ?? NO_OFFSET;
  }

  /** Returns the partition as it was at the pin. It is valid for this turn. @throws TidelineError `pin-lost` */
  tableAt(id: string, { view, partition }: PinnedRead, { content }: ReadablePartition): PinnedTable {
    const pin = this.pins.get(id);
    if (pin === undefined) throw pinLost(this.reasons.get(id) ?? `no host of view ${view} has the moment any more`);
    const pinned = pin.views.get(view)?.tables.get(partition);
    if (pinned === undefined)
      throw pinLost(
        `no host of view ${view} has kept the moment: the view was being built or split, or was already past it`,
      );
    if (pinned.table !== content || pinned.readRow !== content.readRow)
      throw pinLost(`view ${view} has been replaced since the moment`);
    return pinned.catchUp();
  }

  /** See `viewServiceV1.endPins`. */
  endSome({ ids, topicIds }: { readonly ids: readonly string[]; readonly topicIds: readonly string[] }): void {
    for (const id of ids) this.end(id, 'the moment could not be proven');
    if (topicIds.length === 0) return;
    for (const [id, pin] of this.pins)
      if (topicIds.some((topicId) => pin.topicIds.has(topicId))) this.end(id, 'data were erased after the moment');
  }

  count(tally: Tally): void {
    const { bytes } = this;
    tally.add('workingState', bytes, bytes);
  }

  /** Frees all pins, before a view would halt for memory. */
  abandon(): void {
    while (this.pins.size > 0) this.endOldest(NO_MEMORY);
  }

  close(): void {
    this.cancelCheck?.();
    for (const id of this.pins.keys()) this.end(id, null);
  }

  private get bytes(): number {
    let bytes = 0;
    for (const formers of this.formers.values()) bytes += formers.bytes;
    return bytes;
  }

  private readonly check = (): void => {
    const { memory, scheduler } = this.parts;
    // A reader must not be the reason why a nearly full host refuses writes, so pins take at most half of the room that is left.
    const roomBytes = this.bytes === 0 ? 0 : Math.max(0, memory.bytesAt('writes') - (memory.bytes - this.bytes));
    const bytesMax = Math.min(memory.bytesAt('pins'), memory.bytesAt('pinsHeap'), roomBytes / 2);
    while (this.pins.size > 0 && this.bytes > bytesMax) this.endOldest(NO_MEMORY);
    this.cancelCheck = this.pins.size === 0 ? null : scheduler.after(CHECK_EVERY_MS, this.check);
  };

  private endOldest(reason: string): void {
    this.end(this.pins.keys().next().value!, reason);
  }

  /** The reason is null if the pin has had its time. */
  private end(id: string, reason: string | null): void {
    const pin = this.pins.get(id);
    this.pins.delete(id);
    if (reason !== null) this.reasons.set(id, reason);
    if (this.reasons.size > REASONS_MAX) this.reasons.delete(this.reasons.keys().next().value!);
    for (const end of pin?.endings ?? []) end();
  }
}

interface PinnedRead {
  readonly view: string;
  readonly partition: number;
  readonly timeoutMs: number;
}

const NO_MEMORY = 'the host had no memory for the entries that have changed since the moment; raise --memory';
