import type { PartialRow, SourceChange } from '#kernel';
import type { RecordInput } from '#wire';
import { BATCH_BYTES, bytesOf, type BookmarkPosition } from '../intake-target.js';
import { placeBefore, placeWithin, recordOf, type ChangePlace, type TextRecord } from './postgres-target.js';
import type { AdmittingTopic, RowAdmission } from './row-admission.js';
import type { Seals } from './seals.js';

/** A topic that takes the stream's changes. */
export interface FedTopic extends AdmittingTopic {
  /** False while the topic waits for a copy. */
  readonly isFed: boolean;
  /** Null for a topic of events. */
  readonly admission: RowAdmission | null;
  /** Stores a new gap, and changes of the left-out rows. That comes before an append, since no later run looks at an appended change again. */
  saveLosses(): Promise<void>;
}

/** The change that deletes all rows of a table. */
export const TRUNCATION: SourceChange = { topic: '', key: null, value: null };

export interface GatheredChange extends ChangePlace {
  readonly topic: FedTopic;
  readonly change: SourceChange;
  readonly timestamp: number;
}

/** The entries that changes depend on, by topic and key. */
type FormerRows = Map<FedTopic, Map<string, string | null>>;

interface Batch {
  readonly records: RecordInput[];
  last: GatheredChange;
}

const isPartial = (value: SourceChange['value']): value is PartialRow =>
  typeof value === 'object' && value !== null && 'formerKey' in value;

/** Appends gathered changes, without those that their partitions have already. `openPosition` is that of a transaction with more to come. */
export const appendRound = async (
  changes: readonly GatheredChange[],
  openPosition: number | null,
  seals: Seals,
): Promise<void> => {
  const written = new Set<FedTopic>();
  for (let from = 0; from < changes.length;) {
    const truncations = new Map<FedTopic, GatheredChange>();
    const batches = new Map<FedTopic, Batch[]>();
    for (; changes[from]?.change === TRUNCATION && !truncations.has(changes[from].topic); from++)
      truncations.set(changes[from].topic, changes[from]);
    if (truncations.size === 0) from = await fillBatches(batches, changes, from, await formerRowsOf(changes, from));
    const unfinished = changes[from]?.position ?? openPosition;
    const { position } = changes[from - 1];
    // All batches get the same position, from which derived views find the same boundaries in all partitions.
    const placeAfter = (last: GatheredChange): BookmarkPosition =>
      last.position === unfinished
        ? placeWithin(last)
        : placeBefore(position === unfinished ? position : position + 1, last.timestamp);
    const isLone = from === changes.length && position !== unfinished && [...batches.values()].flat().length === 1;
    // A topic that has left a row out is unsealed first, or the lone batch of another topic would show its transaction without that row.
    await Promise.all(Array.from(batches.keys(), (topic) => topic.saveLosses()));
    const appends = Array.from(batches, async ([topic, own]) => {
      // A bookmark must not pass a change that the topic has missed.
      if (!topic.isFed) return;
      await Promise.all(
        own.flatMap(({ records, last }, partition) => {
          const needsNoSeal = isLone && seals.isCurrent(topic.target, partition);
          return topic.target.append(partition, records, placeAfter(last), { needsNoSeal });
        }),
      );
    });
    await Promise.all([...appends, ...Array.from(truncations.values(), (each) => truncate(each, placeAfter(each)))]);
    for (const topic of [...batches.keys(), ...truncations.keys()]) written.add(topic);
  }
  for (const { admission } of written) admission?.appended();
};

/** Deletes all entries of a topic. A partition's bookmark passes the truncation with its last deletions, so a later run deletes the rest. */
const truncate = async (gathered: GatheredChange, end: BookmarkPosition): Promise<void> => {
  const { topic, timestamp, position, count } = gathered;
  const { target, admission } = topic;
  if (!topic.isFed) return;
  const partitions = target.partitions.filter((partition) => !target.has(partition, gathered));
  topic.leftOut.clear(partitions.length < target.partitions.length ? partitions : undefined);
  await topic.saveLosses();
  const empty = async (partition: number): Promise<void> => {
    const pages = target.entries.keyPages(partition);
    for (let page = await pages.next(); page.done !== true;) {
      const deletions = page.value.map((key) => ({ key, value: null, timestamp }));
      page = await pages.next();
      await target.append(partition, deletions, page.done ? end : placeWithin({ position, count: count - 1 }));
    }
  };
  await Promise.all(partitions.map(empty));
  admission!.reset();
  topic.copiedKeys?.truncated();
};

const partitionOf = ({ topic: { target } }: GatheredChange, key: string | null): number =>
  key === null || target.partitions.length === 1 ? 0 : target.partitionOf(Buffer.from(key));

const isAppended = (gathered: GatheredChange, key: string | null): boolean =>
  gathered.topic.target.has(partitionOf(gathered, key), gathered);

/** A partial row is completed from its former entry. Under a filter, a row gets no deletion unless it has an entry. */
const formerKeyOf = ({ topic, change: { key, value } }: GatheredChange): string | null =>
  isPartial(value) ? value.formerKey : topic.filter && key;

const formerRowsOf = async (changes: readonly GatheredChange[], from: number): Promise<FormerRows> => {
  const wanted = new Map<FedTopic, Set<string>>();
  for (let i = from; i < changes.length && changes[i].change !== TRUNCATION; i++) {
    const { topic, change } = changes[i];
    const formerKey = formerKeyOf(changes[i]);
    if (formerKey !== null && topic.isFed && !isAppended(changes[i], change.key))
      wanted.set(topic, (wanted.get(topic) ?? new Set<string>()).add(formerKey));
  }
  const read = async ([topic, keys]: [FedTopic, Set<string>]): Promise<[FedTopic, Map<string, string | null>]> => {
    const rows = await topic.target.someEntries(keys);
    for (const key of rows.keys()) if (topic.copiedKeys?.isOutdated(key)) rows.set(key, null);
    return [topic, rows];
  };
  return new Map(await Promise.all(Array.from(wanted, read)));
};

/**
 * Whether an update takes its large values from the table, because the topic has no former entry. After a change of the key it does so
 * anyway: the former entry may itself come from a lookup, which has found the next row with that key.
 */
const needsLookup = ({ topic, change }: GatheredChange, { formerKey }: PartialRow, former?: string | null): boolean =>
  former === null || (formerKey !== change.key && topic.admission!.looksUpRows);

/** Yields the partial rows from this change on that have its topic, and need a lookup so far. */
function* upcomingLookups(
  changes: readonly GatheredChange[],
  from: number,
  rows: ReadonlyMap<string, string | null>,
): Generator<PartialRow> {
  for (let i = from; i < changes.length; i++) {
    const { value } = changes[i].change;
    if (changes[i].topic !== changes[from].topic || !isPartial(value)) continue;
    if (needsLookup(changes[i], value, rows.get(value.formerKey))) yield value;
  }
}

/** An event that no topic takes is a gap. */
const recordOfEvent = ({ topic, change, timestamp }: GatheredChange): RecordInput | null => {
  const record = recordOf(change as TextRecord, timestamp);
  const problem = topic.target.problemOf(record);
  if (problem !== null) topic.miss(problem);
  return problem === null ? record : null;
};

/** Adds changes until the batches are full, a former row has not been read, or a truncation comes. Returns the index of the first one that is left. */
const fillBatches = async (
  batches: Map<FedTopic, Batch[]>,
  changes: readonly GatheredChange[],
  from: number,
  formerRows: FormerRows,
): Promise<number> => {
  let bytes = 0;
  for (let i = from; i < changes.length; i++) {
    const gathered = changes[i];
    const { topic, change, timestamp } = gathered;
    const { target, admission } = topic;
    if (change === TRUNCATION) return i;
    const partition = partitionOf(gathered, change.key);
    if (!topic.isFed || target.has(partition, gathered)) continue;
    if (!batches.has(topic)) batches.set(topic, []);
    const [rows, formerKey] = [formerRows.get(topic), formerKeyOf(gathered)];
    const former = formerKey === null ? null : rows!.get(formerKey);
    if (former === undefined) return i;
    topic.copiedKeys?.streamed(change.key!);
    let { value } = change;
    if (isPartial(value)) {
      // After a change of its key, the former row's partition may be ahead of this one.
      const whole = isAppended(gathered, formerKey)
        ? topic.miss('the former row of an update is gone')
        : needsLookup(gathered, value, former)
          ? await admission!.completeFromTable(
              change.key!,
              value,
              gathered.position,
              upcomingLookups(changes, i, rows!),
            )
          : admission!.complete(value, former!);
      if (whole === undefined) continue;
      value = whole;
    }
    const record = admission === null ? recordOfEvent(gathered) : admission.recordOf(change.key!, value, timestamp);
    const lacksEntry = formerKey !== null && (former === null || formerKey !== change.key);
    if (record === null || !topic.isFed || (record.value === null && lacksEntry)) continue;
    if (bytes > 0 && bytes + bytesOf(record) > BATCH_BYTES) return i;
    bytes += bytesOf(record);
    topic.copiedKeys?.renewed(change.key!);
    rows?.set(change.key!, record.value ? (value as string) : null);
    const batch = (batches.get(topic)![partition] ??= { records: [], last: gathered });
    batch.records.push(record);
    batch.last = gathered;
  }
  return changes.length;
};
