import type { ExternalFinding, TopicSource } from '#command-log';
import { KAFKA_INTAKE, logTimeNow } from '#kernel';
import type { PartitionTimeState } from '#views';
import { FencedRecord } from '../fenced-record.js';
import type { TargetParts } from '../intake-target.js';

/** How far one partition of Kafka is appended. The bookmarks decide what is appended again, so this only says where to resume. */
export interface LaneProgress {
  /** The first offset that the topic was to get. */
  readonly first: number;
  /** Kafka's end when the lane began, or when a gap was accepted. What compaction has removed up to there is no gap. */
  readonly compactedTo: number;
  /** All earlier records are appended. */
  next: number;
  /** The term of the batch before `next`; 0: it is not known. */
  term: number;
  /** No record of a higher term is appended. */
  termMax: number;
  /** The watermark. A node of 0.5.0 knows only this, and leaves the other two as they are. */
  time: number;
  timeState?: PartitionTimeState;
  /** The term of Kafka's leader when it last answered. */
  leaderTerm?: number;
  /** A bookmark's rank is this number plus the last offset. It rises when Kafka's offsets go back. */
  readonly base: number;
  /** The `sequences` of the lane's target. */
  sequences: readonly number[];
}

/** The reason why the intake cannot go on with every record. */
export interface Gap {
  readonly reason: string;
  /** Where one partition goes on once the gap is accepted. */
  readonly resume?: { readonly partition: number; readonly next: number; readonly goesBack: boolean };
  /** Present if a record is too large for this limit. Another limit ends the gap. */
  readonly recordBytesMax?: number;
}

/** The JSON entry `kafka/topic/NAME` of INTAKE_TOPIC. */
export interface Followed {
  /** The group of the topic's first partition. It outlasts a restore, and no later topic of the name has it. */
  readonly group: number;
  /** The id of Kafka's topic. */
  sourceId: string;
  /** The `base` of a lane that is added. */
  base: number;
  lanes: LaneProgress[];
  /** A topic that was bound and is not has been removed from the intake. */
  wasBound: boolean;
  /** True once the topic's history is over, so that its time is the present at Kafka's end. */
  isLive: boolean;
  /** The log times at which the intake last had all records, and last found added partitions. */
  heardAt: number;
  grownAt: number;
  findings: readonly ExternalFinding[];
  gap: Gap | null;
}

export type Start = 'earliest' | 'latest';

/** No run has appended this many records beyond its stored state. */
const RANK_MARGIN = 2 ** 32;

export const laneFrom = (next: number, base: number, compactedTo = 0): LaneProgress => ({
  first: next,
  compactedTo,
  next,
  term: 0,
  termMax: 0,
  time: 0,
  base,
  sequences: [],
});

type SourceParts = Pick<TargetParts, 'clock'> & { readonly source: TopicSource };

export const firstStateOf = async (
  { source, clock }: SourceParts,
  { name, group }: { readonly name: string; readonly group: number },
  start: Start,
): Promise<Followed> => {
  const { topic, ends } = await source.ends(name);
  const firsts = ends.map(async ({ stable }, partition) =>
    start === 'latest' ? stable + 1 : (await source.extent({ topic: name, id: topic.id, partition })).firstOffset,
  );
  const lanes = (await Promise.all(firsts)).map((next, partition) => laneFrom(next, 0, ends[partition].written));
  const unknown = { wasBound: false, isLive: false, grownAt: 0, findings: [], gap: null };
  return { group, sourceId: topic.id, base: 0, lanes, heardAt: logTimeNow(clock), ...unknown };
};

/** Returns the state that goes on with the records which Kafka has after the gap. */
export const stateAfterGap = async (parts: SourceParts, name: string, state: Followed): Promise<Followed> => {
  const { sourceId, lanes: earliest, heardAt } = await firstStateOf(parts, { name, group: state.group }, 'earliest');
  const base = RANK_MARGIN + Math.max(...state.lanes.map((lane) => lane.base + lane.next));
  const lanes = earliest.map(({ next: first, compactedTo }, partition) => {
    const lane = { ...(state.lanes[partition] ?? laneFrom(first, state.base)), compactedTo };
    const resume = state.gap?.resume?.partition === partition ? state.gap.resume : null;
    if (sourceId !== state.sourceId) return laneFrom(first, base, compactedTo);
    const next = Math.max(first, resume?.next ?? lane.next);
    if (resume?.goesBack) return { ...laneFrom(next, base, compactedTo), time: lane.time };
    return next === lane.next ? lane : { ...lane, first: next, next, term: 0 };
  });
  const isNew = sourceId !== state.sourceId;
  return { ...state, sourceId, lanes, heardAt, gap: null, ...(isNew && { base, findings: [] }) };
};

/** The stored state of one followed topic. Its bookmark fences earlier runs. */
export class FollowedState {
  private constructor(
    private readonly record: FencedRecord,
    private readonly key: string,
    /** Null if the topic has never followed Kafka. */
    readonly stored: Followed | null,
  ) {}

  static async read(parts: TargetParts, name: string, group: number): Promise<FollowedState> {
    const key = `${KAFKA_INTAKE}/topic/${name}`;
    const record = await FencedRecord.read(parts, group, [key]);
    const stored = record.values[0] as Followed | null;
    return new FollowedState(record, key, stored?.group === group ? stored : null);
  }

  /** Appends the state as it is at the call. After a failure, every later save fails. */
  save(state: Followed): Promise<unknown> {
    const texts = { [this.key]: JSON.stringify(state) };
    return this.record.save(() => texts);
  }
}
