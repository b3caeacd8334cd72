import { pause, viewVersionOf } from '#kernel';
import type { StreamProjection } from '#views';
import type { HeldVersion, ViewPart } from '#wire';
import type { HostedPartition, PartitionHost } from './hosted-partition.js';

const POLL_MS = 2_000;
/** A handover has failed once no host has run a later version for this long. A node restarts in less. */
const SUCCESSOR_ABSENT_MS_MAX = 30_000;

/** Finds out which versions of a view the hosts of a partition have. */
export interface HostsVersions {
  anywhere(part: ViewPart): Promise<HeldVersion[]>;
}

/**
 * Tells a handover from a halt, in one partition. A stream that has given way to a later version applies nothing more on this host. That
 * is a handover as long as some host runs a later version, since the stream goes on there. Otherwise it is a halt.
 */
export class VersionHandover {
  private hasFailed = false;

  constructor(
    private readonly hosted: HostedPartition,
    private readonly host: Pick<PartitionHost, 'clock' | 'scheduler' | 'events'>,
  ) {}

  /** The two versions while a handover lasts; otherwise null. */
  get versions(): { readonly from: number; readonly to: number } | null {
    const { stream } = this.hosted;
    if (stream === null || stream.successor === null || this.hasFailed) return null;
    return { from: stream.definition.version, to: stream.successor };
  }

  /** Looks for a later version until the partition is closed. The stream must have given way. Never rejects. */
  async follow(stream: StreamProjection, held: HostsVersions): Promise<void> {
    const { hosted } = this;
    const { clock, scheduler, events } = this.host;
    const { name: view, version } = stream.definition;
    events.next({ type: 'handover', view, from: version, to: stream.successor! });
    for (let seenAtMs = clock.monotonicMs(); !hosted.isClosed; await pause(scheduler, POLL_MS)) {
      const all = await held.anywhere({ ...hosted.source, view }).catch(() => []);
      if (all.some(({ id, hasSnapshots }) => !hasSnapshots && viewVersionOf(id) > version))
        seenAtMs = clock.monotonicMs();
      const hasFailed = clock.monotonicMs() - seenAtMs >= SUCCESSOR_ABSENT_MS_MAX;
      if (hasFailed && !this.hasFailed)
        events.next({
          type: 'handover-failed',
          view,
          partition: hosted.partition,
          reason: stream.halt!.reason,
        });
      this.hasFailed = hasFailed;
    }
  }
}
