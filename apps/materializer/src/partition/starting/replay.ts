import { Subject } from 'rxjs';
import { TidelineError, asPartitionId, pause, type Offset } from '#kernel';
import { MapView, type MapViewOptions, type ViewState } from '#maps';
import { hasRemedyInLog, projectionOf, type Halt } from '#views';
import { HostedPartition, REPLACED, type PartitionHalt, type PartitionHost } from '../hosted-partition.js';
import type { HostedView } from '../hosted-view.js';
import { hasRemedyAhead } from '../remedy-ahead.js';
import type { StartRequest, StartSources } from './start-sources.js';

const POLL_MS = 20;

/** The part of a host that equips replays. */
export interface ReplayParts {
  /** Returns the sources of a view that serves nothing. */
  unserved(view: HostedView, partition: number, host: PartitionHost): StartSources;
  /** Removes the partition's expired entries, and sends the records of a stream, until it is closed. */
  equip(hosted: HostedPartition, host: PartitionHost): void;
}

/** The hosts of the served view archive its entries. */
export const replayOptionsOf = ({ settings }: HostedView): MapViewOptions => ({ ...settings, archive: false });

/** Returns a request that reports no progress but a wait behind a transaction, and is cancelled with the given one. */
export const silently = (request: Pick<StartRequest, 'cancelled'> & Partial<StartRequest>): StartRequest => ({
  get cancelled() {
    return request.cancelled;
  },
  reading: () => undefined,
  read: () => undefined,
  logEnds: () => undefined,
  waitsBehind: (open) => request.waitsBehind?.(open),
});

/** Applies a partition's history once more, in a view that serves nothing, to get its state at a fence or at a start record. */
export class Replay {
  readonly sources: StartSources;

  constructor(
    private readonly view: HostedView,
    private readonly partition: number,
    private readonly host: PartitionHost,
    private readonly parts: ReplayParts,
  ) {
    this.sources = parts.unserved(view, partition, host);
  }

  /**
   * Applies the log to `map`, past any earlier fences, until it is at `end`, meets a fence there, or halts. The caller closes the result.
   * @throws (rejects) TidelineError `not-ready` if the log is trimmed, or the request is cancelled · `view-halted` if an assertion fails
   */
  async until(end: Offset, start: MapView, request: Pick<StartRequest, 'cancelled'>): Promise<HostedPartition> {
    const { view, partition, host } = this;
    const { topic, topicId: id, definition } = view;
    const source = { topicId: id, view: view.name, partition: asPartitionId(partition) };
    for (let map = start; ;) {
      const projection = definition && projectionOf(definition, map, partition);
      if (projection !== null) projection.lastOffsetMax = end;
      const hosted = new HostedPartition(host, { topic, id, partition }, source, map, projection, null);
      await this.untilStop(hosted, end, request);
      if (map.fence === null || map.fence.offset === end) return hosted;
      map = new MapView(replayOptionsOf(view), await this.shareOf(hosted, partition));
    }
  }

  /** Closes a view that has met a fence, and returns one of its shares. */
  async shareOf(fenced: HostedPartition, partition: number): Promise<ViewState> {
    const shares = await fenced.split.finish([partition], this.view.settings);
    fenced.close(REPLACED);
    return shares!.get(partition)!;
  }

  private async untilStop(
    hosted: HostedPartition,
    end: Offset,
    request: Pick<StartRequest, 'cancelled'>,
  ): Promise<void> {
    const { host, parts } = this;
    const { view, projection } = hosted;
    let isTrimmed = false;
    hosted.trimmed.subscribe(() => (isTrimmed = true));
    const halts: PartitionHalt[] = [];
    hosted.broken.subscribe((halt) => halts.push(halt));
    parts.equip(hosted, { ...host, events: new Subject() });
    hosted.open();
    const isOver = (): boolean => isTrimmed || request.cancelled || projection?.isOverruled === true;
    // A projection goes on by itself after a halt that a later discard or skip ends.
    let passingHalt: Halt | null = null;
    for (; ; await pause(host.scheduler, POLL_MS)) {
      if (halts.length > 0) throw halts[0].error;
      if (view.fence !== null || view.offset >= end) return;
      const halt = projection?.halt ?? null;
      if (halt !== null && halt !== passingHalt) {
        const halted = { target: hosted.target, definition: projection!.definition, halt };
        const passes = hasRemedyInLog(halt) && (await hasRemedyAhead(halted, host.log).catch(() => null));
        if (passes === null) break;
        if (!passes && projection!.halt === halt) return;
        passingHalt = halt;
      }
      if (isOver()) break;
    }
    hosted.close(REPLACED);
    throw new TidelineError(
      'not-ready',
      `${this.sources.name} cannot be replayed: its log lacks offset ${view.offset + 1}`,
    );
  }
}
