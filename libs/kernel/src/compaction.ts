import { isReservedName } from './names.js';
import {
  CLEANUP_POLICY,
  RETENTION_MS,
  keepsEveryKey,
  policiesOf,
  type TopicConfigs,
  type WithConfigs,
} from './topic-configs.js';
import type { TopicSettings } from './topic-settings.js';
import { LIFETIME_MS_MAX } from './view-settings.js';

const TOMBSTONE_MS_DEFAULT = 86_400_000;

/** The settings by which a topic's map view stands in for the older part of its log. It gives readers each live key once, at its original offset. */
export interface Compaction {
  /** The age up to which readers get every record, ms; null: as far back as the log goes. */
  readonly historyMs: number | null;
  /** The time for which readers still get a tombstone after the history, ms. */
  readonly tombstoneMs: number;
  /** The age at which Kafka's policy `delete` removes a record, ms; null: there is no such age. */
  readonly keptMs: number | null;
  /** Whether records without a key are refused. */
  readonly needsKeys: boolean;
  /**
   * True for a topic that only has the retention `state`. Its view stores neither tombstones nor the details of records, and stands in only
   * for readers of effects.
   */
  readonly isImplied: boolean;
}

/** The last change of a compacted topic's TTL. Each partition follows at one place of its log (libs/wire retention-batches.ts). */
export interface TtlChange {
  /** When the change was recorded, ms since 1970. Each change has a later time than the one before. */
  readonly atMs: number;
  /** The TTL that the topic was created with, which holds at the start of its logs; null: none. */
  readonly firstMs: number | null;
  /** The time for which the view or the log kept a record before the change; null: for ever. */
  readonly formerMs: number | null;
}

/** Returns the TTL that Kafka's configs give the entries of a compacted topic, or null for none. */
export const ttlOfConfigs = (configs: TopicConfigs): number | null => {
  const ms = keepsEveryKey(configs) ? -1 : Number(configs[RETENTION_MS] ?? -1);
  return ms < 0 || ms > LIFETIME_MS_MAX ? null : Math.max(1, ms);
};

const IMPLIED: Compaction = { historyMs: null, tombstoneMs: 0, keptMs: null, needsKeys: false, isImplied: true };

/** Returns null if readers get only what the topic's log has. */
export const compactionOf = ({
  name,
  view,
  retention,
  compact,
  configs = {},
}: Pick<TopicSettings, 'view' | 'retention' | 'compact'> &
  WithConfigs & { readonly name: string }): Compaction | null => {
  if (retention === 'state') return view.kind === 'map' && !isReservedName(name) ? IMPLIED : null;
  if (compact !== true) return null;
  const policies = policiesOf(configs[CLEANUP_POLICY] ?? 'compact');
  const keptMs = policies.includes('delete') ? Number(configs[RETENTION_MS] ?? -1) : -1;
  return {
    historyMs: retention.ms,
    tombstoneMs: Number(configs['delete.retention.ms'] ?? TOMBSTONE_MS_DEFAULT),
    keptMs: keptMs < 0 ? null : keptMs,
    needsKeys: policies.includes('compact'),
    isImplied: false,
  };
};

/** The notice for a topic that becomes compacted when its views can no longer be rebuilt from its log. */
export const LATE_COMPACTION_NOTICE =
  'the log was trimmed before the topic became compacted. Before the recent log, keys that were written until now show their log time and ' +
  'no headers, and deletions until now have no tombstones';
