import { roughByteSize, logTimeNow } from '#kernel';
import type { PartitionHost, StreamPartition } from '../partition/hosted-partition.js';
import { after } from '../partition/scheduled.js';
import type { TimekeeperParts } from './timekeeper.js';

/** A paused partition looks this often whether it may go on. */
const LOOK_EVERY_MS = 500;
/** Pausing a stream whose events take a smaller share of `--memory` would save too little. */
const SHARE_MIN = 0.1;
/** Gateways refuse writes at `--memory-max` only after a moment, and a stream must get through those that they have taken. */
const IN_FLIGHT_BYTES = 128 * 1024 * 1024;

/**
 * Pauses one partition of a stream while the events that wait for `delayMs` exceed the host's memory. The rest of them wait in the log.
 *
 * The stream can release an event only after it has read all that was appended within the delay, since any of that may belong before it.
 * So a pause at `--memory` must end when the first event is due, or it would never end. The stream then reads on, up to `--memory-max`.
 * Gateways count the unread events against that limit, so only a stream that replays a log goes far beyond it, and must wait for room.
 */
export class WaitingLimit {
  constructor(
    private readonly hosted: StreamPartition,
    private readonly host: Pick<PartitionHost, 'memory' | 'scheduler' | 'clock'>,
    private readonly streams: Pick<TimekeeperParts, 'writers'> & { waitingBytesOf(hosted: StreamPartition): number },
  ) {}

  follow(): void {
    const { hosted } = this;
    let { bytes } = hosted.stream.waiting;
    const lookIfGrown = (): void => {
      if (hosted.stream.waiting.bytes > bytes && hosted.waitingStall === null) this.look();
      ({ bytes } = hosted.stream.waiting);
    };
    hosted.subscriptions.add(hosted.applied.subscribe(lookIfGrown));
  }

  private look(): void {
    const { hosted, host } = this;
    hosted.waitingStall = this.reason;
    if (hosted.waitingStall === null) return hosted.backlog.resume('memory');
    hosted.backlog.pause('memory');
    hosted.subscriptions.add(after(host.scheduler, LOOK_EVERY_MS).subscribe(() => this.look()));
  }

  /** A partition that is releasing events frees memory, and could have no snapshot. */
  private get reason(): string | null {
    const { hosted, streams } = this;
    const { memory, clock } = this.host;
    const { waiting, passage, halt } = hosted.stream;
    if (waiting.events === 0 || passage.isWithinTimers || passage.isCatchingUp || halt !== null) return null;
    const { bytes } = memory.recent;
    const limit = memory.bytesAt('waitingEvents');
    if (bytes < limit) return null;
    const delayMs = streams.writers.graph.delayMsUpTo(hosted.target.topic);
    const waitingBytes = streams.waitingBytesOf(hosted);
    if (delayMs === 0 || waitingBytes < SHARE_MIN * limit) return null;
    const taken = `the events that wait for its delayMs of ${delayMs} take ${roughByteSize(waitingBytes)}, and the views have reached`;
    if (bytes >= memory.bytesAt('writes') + IN_FLIGHT_BYTES)
      return `${taken} --memory-max. Nothing is lost, and it goes on when there is room: delete entries or topics, or raise --memory-max`;
    // A partition that is behind knows only an old log time. The clock decides nothing but the length of the pause.
    const now = Math.max(hosted.estimatedTime, logTimeNow(clock));
    if (waiting.earliest + delayMs - now < LOOK_EVERY_MS) return null;
    return `${taken} --memory. Nothing is lost, and it goes on when the first of them is due. Declare a smaller delayMs, or raise --memory`;
  }
}
