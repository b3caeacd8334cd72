import { TidelineError, type Clock, type Offset } from '#kernel';
import {
  versionRejection,
  type Dataflow,
  type IndexedTable,
  type PinnedTable,
  type ProjectionDescription,
  type ViewStats,
} from '#views';
import type { StreamWait, NodeProblem, ParkedEvent, PartitionPlace, Pin, ReadPoint, StreamClockFigures } from '#wire';
import type { HostedPartition } from './hosted-partition.js';

/** A view of any kind, in whichever version answers under its name. */
export interface ServedView {
  /** Calls `answer` when the partition has reached the read point. A read that waits for a replaced version moves to its successor. */
  read<T>(request: ReadRequest, answer: (partition: ReadablePartition) => T): Promise<T>;
  /** Whether this host has the partition and can answer as well as any other. */
  isReady(partition: number): boolean;
  /** The version that answers; null if none does. A map view has no versions. */
  readonly servedVersion?: ServedVersion | null;
  /** Returns null if no version is served. */
  stats(): ViewStats | null;
  gauges(clock: Clock): PartitionStats[];
  /** A map view has no code, and no report. `places` restricts the figures to these partitions. */
  report?(places?: readonly PartitionPlace[]): ViewStatus;
  /** A derived view calls back with its partitions when it has published exactly the pin's cut. Returns null if it cannot stop there. */
  stopAt?(pin: Pin, reached: (tables: ReadonlyMap<number, IndexedTable>) => void): PinStop | null;
}

/** A derived view's way to a pin. */
export interface PinStop {
  /** Resolves when the view has reached the pin, or never will. */
  readonly ended: Promise<void>;
  /** Tells the view that the cut divides no transaction, although it may lack the markers that would show this. */
  prove(): void;
  giveUp(): void;
}

export interface ServedVersion {
  readonly version: number;
  /** `codePrintOf` finds the print of its code by this object. */
  readonly declaration: object;
}

export interface ReadRequest {
  readonly partition: number;
  /** Without it, the partition is taken as it is. */
  readonly at?: ReadPoint;
  readonly timeoutMs: number;
  /** The earliest version that the reader understands. */
  readonly versionMin?: number;
  /** See `assertCount`. */
  readonly statedCount?: number;
  /** Dead letters can be listed while they halt the view, or a stream before it is paused. */
  readonly ignoresHalt?: boolean;
}

/** The partition of a derived view has no archive and no recent changes, and its dead letters are rows. */
export type ReadablePartition = Pick<HostedPartition, 'view' | 'content' | 'position' | 'watches'> &
  Partial<
    Pick<HostedPartition, 'projection' | 'source' | 'isArchiveComplete' | 'recentChanges' | 'keepScanNote'> &
      Pick<Dataflow, 'deadRows'> & {
        /** In a read at a pin, this takes the place of `content`. */
        readonly pinned: PinnedTable;
      }
  >;

export interface ViewStatus {
  readonly description: ProjectionDescription;
  readonly problems: readonly NodeProblem[];
  /** Returns one of the dead letters. */
  deadLetter(): ParkedEvent | undefined;
}

/** The figures of a partition for the metrics. */
export interface PartitionStats {
  readonly view: string;
  readonly partition: number;
  readonly offset: Offset;
  readonly commitOffset: Offset;
  readonly lagSeconds: number;
  readonly entries: number;
  readonly bytes: number;
  /** The parked events of a projection; null for a map view. */
  readonly parked: number | null;
  /** The events that came after their windows had expired; null unless the view aggregates events or is a stream. */
  readonly lateEvents: number | null;
  /** Present for a stream. */
  readonly stream?: StreamStats;
  /** 1 if the archive lacks entries of other hosts, else 0; null if the view has no archive. */
  readonly archiveIncomplete: number | null;
}

export interface StreamStats {
  /** The topic that it reads. */
  readonly source: string;
  /** The committed records whose results it has not sent yet; null in a handover, when only the later version knows them. */
  readonly lag: number | null;
  readonly isHandingOver: boolean;
  /** Null unless it keeps its own time. */
  readonly clock: StreamClockFigures | null;
  readonly waitsFor: StreamWait | null;
}

/**
 * `refusal` says why the newest version cannot begin. A later version than the reader's passes, since otherwise no host could serve in the
 * middle of a rolling restart.
 * @throws TidelineError if the served version is too early for the reader
 */
export const assertVersion = (view: string, { served = Infinity, versionMin = 0, refusal = '' }): void => {
  if (served >= versionMin) return;
  const needed = `it needs version ${versionMin} of view ${view}, which`;
  if (refusal !== '') throw versionRejection(`${needed} is rejected: ${refusal}`);
  throw new TidelineError('not-ready', `${needed} is still at version ${served}`);
};
