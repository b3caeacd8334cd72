import { QueueMemory, assert, partitionOf, type Offset } from '#kernel';
import { comparePlaces, type RemovalPlace } from '#maps';
import { ONLY_JSON } from '../projection/view-event.js';
import type { Output } from './stream-chain.js';
import { bytesOfRecord, type StreamRecord } from './stream-output.js';

/**
 * The records of a stream have *places*, which follow from the source's log alone and never go back. All records of one event or timer have
 * the same place. Like a removal (removal-place.ts), a place has a log time, and within one millisecond timers come before events:
 *
 *     rank = 0 for a timer and 2^52 for an event + 2 × (1,024 × offset + number) + 1
 *
 * A timer has the offset that wrote its state. The number tells apart the dead letters that one record replays, and their timers. The even
 * rank before a place is that of its *failure mark*.
 *
 * With a clock of its own, a stream gives its timers and waiting events the next places after that of the record which has released them.
 */
const EVENT_RANK_MIN = 2 ** 52;
const RANKS_PER_OFFSET = 2 * 1024;
const OFFSET_MAX = 2 ** 41 - 2 ** 10;

/** No record depends on these sizes; the simulator makes them small. */
export const STREAM_SIZES = {
  /** A stream applies no more of its source while a partition's outbox takes this much memory. */
  outboxBytesMax: 16 * 1024 * 1024,
  /** A partition pauses while it has sent this many bytes that must wait for a slower input of its target. */
  aheadBytesMax: 4 * 1024 * 1024,
  /** A batch ends with the event that reaches this many records. */
  batchRecords: 4_000,
  /** Lookups run in one turn of the event loop, so their batches are smaller. */
  lookupRecords: 500,
};
/** About how many bytes a record takes beside its key, value and headers, and by which factor a waiting one is larger. */
const ITEM_OVERHEAD_BYTES = 400;
const WAITING_FACTOR = 4;
/** Records beyond so many bytes may have to wait for long, so they are copied out of the buffers that they share with other events. */
const UNCOPIED_BYTES_MAX = 256 * 1024;

const copyOf = (record: StreamRecord, memory: QueueMemory): StreamRecord => {
  const { key, value, headers } = record;
  return {
    ...record,
    key: key && memory.keep(key),
    value: value && memory.keep(value),
    headers:
      headers === ONLY_JSON ? headers : headers.map((each) => ({ name: each.name, value: memory.copy(each.value) })),
  };
};

/** The event or timer that has made some records. */
export interface Origin {
  /** The offset of the source at which the records were made. */
  readonly offset: Offset;
  /** The first offset of the source whose records may be these or later ones. */
  readonly unsentFrom: number;
  readonly sendTime: number;
}

export interface OutboxItem extends Output, RemovalPlace, Origin {}

export interface OutboxRound {
  /** The items in their order, by their partition in the target. */
  readonly byPartition: ReadonlyMap<number, readonly OutboxItem[]>;
  readonly count: number;
}

/** Returns the last place that the events up to an offset can have. `logTime` is that of the offset. */
export const lastPlaceOf = ({
  offset,
  logTime,
}: {
  readonly offset: number;
  readonly logTime: number;
}): RemovalPlace => ({
  time: logTime,
  rank: EVENT_RANK_MIN + (offset + 1) * RANKS_PER_OFFSET - 1,
});

/** Returns the position of a bookmark which says that the lookup at this place has failed, and that the failure may not be listed yet. */
export const failureMarkOf = ({ time, rank }: RemovalPlace): RemovalPlace => ({ time, rank: rank - 1 });

/** Divides items that are in order into those of each event or timer. */
export const byPlace = (items: readonly OutboxItem[]): OutboxItem[][] => {
  const groups: OutboxItem[][] = [];
  for (const [at, item] of items.entries()) {
    if (at > 0 && comparePlaces(items[at - 1], item) === 0) groups.at(-1)!.push(item);
    else groups.push([item]);
  }
  return groups;
};

const sizeOf = ({ record, waiting }: Output): number =>
  (bytesOfRecord(record) + ITEM_OVERHEAD_BYTES) * (waiting === null ? 1 : WAITING_FACTOR);

/** The records of one partition of a stream that are not known to have arrived, in the order of their places. */
export class StreamOutbox {
  /** An estimate of the memory that the records take. Applying an event cannot fail, so the stream's host must bound this. */
  bytes = 0;
  /** The numbers of records that were added, and released, since the stream was opened. */
  added = 0;
  released = 0;
  private items: OutboxItem[] = [];
  private readonly memory = new QueueMemory();
  /** The last place that was given out. */
  last: RemovalPlace = { time: 0, rank: 0 };

  constructor(private readonly partition: number) {}

  get oldest(): OutboxItem | undefined {
    return this.items[0];
  }

  /** The least send time of the records, or Infinity. A stream without a state passes send times on in any order. */
  get earliest(): number {
    return this.items.reduce((least, { sendTime }) => Math.min(least, sendTime), Infinity);
  }

  /** The number of events and timers that the records stem from. */
  get causes(): number {
    const { items } = this;
    return items.reduce(
      (count, item, at) => (at > 0 && comparePlaces(items[at - 1], item) === 0 ? count : count + 1),
      0,
    );
  }

  filter(keeps: (item: OutboxItem) => boolean): OutboxItem[] {
    return this.items.filter(keeps);
  }

  /** Returns the place of the next event or timer. Each must ask for one, whether or not it gives records. */
  nextPlace(kind: 'event' | 'timer', time: number, offset: number): RemovalPlace {
    assert(offset < OFFSET_MAX, 'the offset is too high for the place of a record');
    const first = { time, rank: (kind === 'event' ? EVENT_RANK_MIN : 0) + offset * RANKS_PER_OFFSET + 1 };
    return (this.last = comparePlaces(first, this.last) > 0 ? first : { time, rank: this.last.rank + 2 });
  }

  add(outputs: readonly Output[], { time, rank }: RemovalPlace, { offset, unsentFrom, sendTime }: Origin): void {
    for (const output of outputs) {
      const record = this.bytes > UNCOPIED_BYTES_MAX ? copyOf(output.record, this.memory) : output.record;
      this.items.push({ record, waiting: output.waiting, time, rank, offset, unsentFrom, sendTime });
      this.bytes += sizeOf(output);
    }
    this.added += outputs.length;
  }

  /** Records without a key keep their order by staying together. */
  partitionOf({ record: { key } }: OutboxItem, partitions: number): number {
    return key === null ? this.partition % partitions : partitionOf(key, partitions);
  }

  /** Returns the oldest records, for a target with this many partitions. They stay until the round is released. */
  round(partitions: number): OutboxRound {
    const { items } = this;
    const byPartition = new Map<number, OutboxItem[]>();
    // A round takes a part of a full outbox, so that the stream goes on while the next one is sent.
    const roundBytes = STREAM_SIZES.outboxBytesMax / 2;
    let count = 0;
    for (let bytes = 0; count < items.length; count++) {
      const item = items[count];
      if (bytes >= roundBytes && comparePlaces(item, items[count - 1]) > 0) break;
      bytes += sizeOf(item);
      const partition = this.partitionOf(item, partitions);
      if (byPartition.get(partition)?.push(item) === undefined) byPartition.set(partition, [item]);
    }
    return { byPartition, count };
  }

  release({ count }: Pick<OutboxRound, 'count'>): void {
    for (const item of this.items.splice(0, count)) this.bytes -= sizeOf(item);
    this.released += count;
  }
}
