import type { RefusedEntry } from '#catalog';
import { viewNameOf, viewVersionOf, type AssertionFailure, type Offset, type TidelineError } from '#kernel';
import type { CodeChange } from '#views';
import type { ViewPart } from '#wire';

/** A data type threw on a command, here as on every host. */
export interface Defect {
  readonly type: 'defect';
  readonly view: string;
  readonly partition: number;
  /** The command's name. */
  readonly name: string;
  readonly offset: Offset;
  readonly error: unknown;
}

/** A view's digest differs from its memory, or from another host's digest. */
export interface DigestMismatch {
  readonly type: 'mismatch';
  readonly view: string;
  readonly partition: number;
  readonly offset: Offset;
  /** Hosts that were compared, this one included. */
  readonly hosts: number;
  /** memory: entries and digest disagree · minority, majority: this host's side in a comparison · undecided: there is no majority. */
  readonly verdict: 'memory' | 'minority' | 'undecided' | 'majority';
}

interface PartitionEvent {
  readonly view: string;
  readonly partition: number;
}

interface CacheEvent {
  readonly view: string;
  readonly part: 'view' | 'indexes';
}

/** An event that a host of views reports, for metrics and logs. */
export type HostEvent =
  /** `count` entries expired, were evicted, were appended to the topic of `expiredTo` or of a stream, or were copied from another host's archive. */
  | (PartitionEvent & { readonly type: 'expired' | 'evicted' | 'forwarded' | 'archive-copied'; readonly count: number })
  /** An archive write failed and is retried; or a snapshot could not be written or read, or no source could build a view. */
  | (PartitionEvent & { readonly type: 'archive-failed' | 'snapshot-failed'; readonly error: TidelineError })
  /** An append to the topic of `expiredTo` or of a stream failed, and is retried. */
  | (PartitionEvent & { readonly type: 'forward-failed'; readonly topic: string; readonly error: TidelineError })
  /** An append to the topic of `publishTo` failed, and is retried. */
  | (PartitionEvent & { readonly type: 'publish-failed'; readonly error: TidelineError })
  /** The archive's database refuses these entries for their content; they are in no archive. */
  | (PartitionEvent & { readonly type: 'archive-refused'; readonly entries: readonly RefusedEntry[] })
  /** The copying of entries that the archive lacks has begun, or ended. */
  | (PartitionEvent & { readonly type: 'archive-copying'; readonly text: string })
  /** The topic has become compacted after its log was trimmed, so its earlier entries and deletions stay without details and tombstones. */
  | (PartitionEvent & { readonly type: 'converted-without-log' })
  /** The rebuild of a view whose topic has become compacted waits for memory. */
  | (PartitionEvent & { readonly type: 'conversion-waits'; readonly reason: string })
  /** Commands have made an entry grow beyond four fifths of its size limit. */
  | (PartitionEvent & {
      readonly type: 'nearly-full';
      readonly key: Buffer;
      readonly bytes: number;
      readonly bytesMax: number;
    })
  /** A new version of a projection serves from now on. */
  | { readonly type: 'version-served'; readonly view: string; readonly version: number }
  /** The newest version of a projection, or of an aggregate of events, cannot begin. An earlier one serves on, if it is registered. */
  | { readonly type: 'version-rejected'; readonly view: string; readonly reason: string }
  /** A partition of a stream has stopped on this host for a later version. */
  | { readonly type: 'handover'; readonly view: string; readonly from: number; readonly to: number }
  /** That later version runs on no host. */
  | (PartitionEvent & { readonly type: 'handover-failed'; readonly reason: string })
  /** Other code of the same version has made some of the states. `view` is the version's id. */
  | { readonly type: 'code-changed'; readonly view: string; readonly text: string }
  /** A projection is not hosted. `missingTopic` is set if that is only because its topic does not exist. */
  | {
      readonly type: 'view-rejected';
      readonly view: string;
      readonly reason: string;
      readonly missingTopic: string | null;
    }
  /** A derived view, or a projection at a limit of memory, was stopped, and its memory freed. */
  | { readonly type: 'derived-halted' | 'memory-halted'; readonly view: string; readonly reason: string }
  /** A derived view, or the indexes of one partition, were read from the cache if `whyBuilt` is null, and are built otherwise. */
  | (CacheEvent & { readonly type: 'started'; readonly whyBuilt: string | null; readonly partition?: number })
  | (CacheEvent & { readonly type: 'cache-written'; readonly bytes: number })
  | (CacheEvent & { readonly type: 'cache-unwritten'; readonly why: string })
  /** A rule of Tideline's own code is broken. `partition` is absent for a derived view, whose partitions on one host are computed together. */
  | {
      readonly type: 'assertion-failed';
      readonly view: string;
      readonly partition?: number;
      readonly failure: AssertionFailure;
    }
  | Defect
  | DigestMismatch;

/** Returns the reason of a halt at a failed assertion. */
export const assertionText = ({ message }: AssertionFailure): string =>
  `${message}. This is a defect of Tideline, so please report it with the node's log. A restart of the node builds the view again`;

/** Says how a derived view, or a view's indexes, have got their present state. */
export const startText = (whyBuilt: string | null): string =>
  whyBuilt === null ? 'resumed from the cache' : `built, because ${whyBuilt}`;

export const codeChangeText = ({ view: id, partition }: ViewPart, { lateOption }: CodeChange): string =>
  lateOption !== null
    ? `view ${viewNameOf(id)} got ${lateOption} after version ${viewVersionOf(id)} had begun in partition ${partition}, so its states stay as they are. ` +
      'The option takes effect only with a higher version'
    : `the code of view ${viewNameOf(id)} has changed under version ${viewVersionOf(id)}, and its earlier results stay as the old code made them. ` +
      'Raise its version';
