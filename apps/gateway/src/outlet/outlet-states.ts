import type { SkippedRecords } from '#api';
import {
  INTAKE_TOPIC,
  LEVEL_OF,
  asOffset,
  isTidelineError,
  topicSettingsOf,
  type Offset,
  type TopicSettings,
} from '#kernel';
import type { ClusterAdmin, CommandLog, LogTopic } from '#command-log';
import { LINEARIZABLE } from '#view-reads';
import { SYSTEM_USER, type User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { SystemServices } from '../service/system-services.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { NO_REPORTS, asAccepted, openReports, type OutletReports } from './outlet-reports.js';

/* The state of a topic's outlet to Kafka is the JSON of an OutletState, in the entry `outlet/TOPIC` of INTAKE_TOPIC. */

/** How far one partition is published. */
export interface OutletPosition {
  /** Our offset before which Kafka has all records. */
  readonly next: Offset;
  /** The offset below which a compacted log was trimmed before it was published, so that the view stands in for it. */
  readonly viewBelow: Offset;
  /** The number of published and skipped records. It orders two positions, whereas `next` also moves over offsets without records. */
  readonly count: number;
  /** Kafka's offset after the last published record; 0 if none is known. */
  readonly end: number;
}

/** A reason why records could be lost, repeated or out of order if the outlet went on. */
export interface OutletGap {
  /** The text also identifies the gap, so it has no figure that changes while the outlet stands. */
  readonly reason: string;
  /** True if a later attempt might not notice the gap, so that none is made until it is accepted. */
  readonly isLasting?: true;
  /** The change of a position that accepting the gap makes. */
  readonly remedy?: { readonly partition: number } & Partial<OutletPosition>;
  readonly isAccepted?: true;
}

export interface OutletState {
  readonly clusterId: string;
  readonly topicId: string;
  /** The id of Kafka's topic; null until Kafka has positions. */
  readonly targetId: string | null;
  /** A copy of the positions in Kafka, which may be some seconds old. The logs are kept from here on. */
  readonly positions: readonly OutletPosition[];
  readonly gaps: readonly OutletGap[];
  /** For each partition, the offset before which an operator has accepted all refusals. Since `LEVEL_OF.outletReports`. */
  readonly skipsBelow?: readonly Offset[];
  /** Since `LEVEL_OF.outletReports`. */
  readonly reports?: OutletReports;
  /** The first version of the subject `TOPIC-key` by which keys are encoded. Absent: keys keep their bytes. Since `LEVEL_OF.avroKeys`. */
  readonly keyVersion?: number | undefined;
}

/** Whether the gap is a record that Kafka refuses. */
export const isRefusal = ({ remedy, isLasting }: OutletGap): boolean => !isLasting && remedy?.next !== undefined;

export interface StoredState {
  readonly state: OutletState;
  readonly offset: Offset;
}

const SETTINGS = topicSettingsOf({ retention: 'state' }) as TopicSettings;
/** A sender that skips records writes the state with each transaction. */
const ACCEPT_ATTEMPTS_MAX = 20;

const keyOf = (topic: string): Buffer => Buffer.from(`outlet/${topic}`);

interface OutletStatesParts {
  readonly system: SystemServices;
  readonly topics: TopicDirectory;
  readonly level: ClusterLevel;
}

export class OutletStates {
  constructor(
    private readonly services: OutletStatesParts,
    private readonly cluster: ClusterAdmin | null,
    private readonly log: CommandLog,
  ) {}

  async read(topic: string): Promise<StoredState | null> {
    try {
      const { entry } = await this.services.system.reads.get(SYSTEM_USER, INTAKE_TOPIC, keyOf(topic), LINEARIZABLE);
      return entry && { state: JSON.parse(String(entry.value)) as OutletState, offset: entry.offset };
    } catch (error) {
      if (isTidelineError(error, 'unknown-view') || isTidelineError(error, 'unknown-topic')) return null;
      throw error;
    }
  }

  /** @throws (rejects) `condition-failed` unless `before` is the present state */
  async write(topic: string, state: OutletState, before: StoredState | null): Promise<StoredState> {
    if (before === null) await this.cluster?.controller.ensureTopic({ name: INTAKE_TOPIC, ...SETTINGS });
    const { offset } = await this.services.system.writes.put(
      SYSTEM_USER,
      INTAKE_TOPIC,
      keyOf(topic),
      {
        value: Buffer.from(JSON.stringify(state)),
        contentType: null,
        ttlMs: null,
        condition: before === null ? { kind: 'absent' } : { kind: 'offset', offset: before.offset },
      },
      { acks: 'applied', idempotencyKey: null },
    );
    return { state, offset };
  }

  /** @throws (rejects) `forbidden` · `unknown-topic` … */
  async skipped(user: User, topic: string): Promise<SkippedRecords> {
    user.allowAll('read', topic);
    const { id } = await this.services.topics.topic(topic);
    const state = (await this.read(topic))?.state;
    const { skipped, listed } = (state?.topicId === id ? state.reports : undefined) ?? NO_REPORTS;
    return { count: skipped, records: listed };
  }

  /** Accepts the gaps and findings that the outlet has reported, and returns their reasons. @throws (rejects) `forbidden` · `unknown-topic` … */
  async acceptGaps(user: User, topic: string): Promise<string[]> {
    user.allowAll('admin', topic);
    const published = await this.services.topics.topic(topic);
    for (let attempt = 1; ; attempt++) {
      const stored = await this.read(topic);
      if (stored === null) return [];
      const { gaps, reports } = stored.state;
      const reasons = [
        ...gaps.map(({ reason }) => reason),
        ...openReports(topic, reports).map(({ finding }) => finding),
      ];
      if (reasons.length === 0) return [];
      const skipsAll = gaps.some(isRefusal) && this.services.level.has(LEVEL_OF.outletReports);
      const state: OutletState = {
        ...stored.state,
        gaps: gaps.filter((gap) => !(skipsAll && isRefusal(gap))).map((gap) => ({ ...gap, isAccepted: true })),
        ...(skipsAll && { skipsBelow: await this.endsOf(published) }),
        ...(reports && { reports: asAccepted(reports) }),
      };
      try {
        await this.write(topic, state, stored);
        return skipsAll ? [...reasons, 'every other record that the topic has by now and that Kafka refuses'] : reasons;
      } catch (error) {
        if (!isTidelineError(error, 'condition-failed') || attempt >= ACCEPT_ATTEMPTS_MAX) throw error;
      }
    }
  }

  private endsOf({ name: topic, id, partitions }: LogTopic): Promise<Offset[]> {
    const endOf = async (partition: number): Promise<Offset> =>
      asOffset((await this.log.barrier({ topic, id, partition }, { isUntimed: true })).offset + 1);
    return Promise.all(Array.from({ length: partitions }, (_, partition) => endOf(partition)));
  }
}
