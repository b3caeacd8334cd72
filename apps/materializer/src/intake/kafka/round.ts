import { UNCHANGED_HEADER, completedRow } from '#command-log';
import { isForViews } from '#views';
import type { LogRecord } from '#wire';
import type { Taken } from './lane.js';
import { wavesOf } from './waves.js';

export const recordBytesOf = ({ key, value, headers }: LogRecord): number => {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) bytes += header.name.length + (header.value?.length ?? 0);
  return bytes;
};

/** Debezium's truncation is the only command that comes from Kafka. */
export const isTruncation = ({ op }: LogRecord): boolean => op !== undefined;

const rankOf = ({ lane, record }: Taken): number => lane.progress.base + record.offset;

const isAppended = (taken: Taken, partition: number): boolean => taken.lane.target.rankOf(partition) >= rankOf(taken);

/** Appends taken records, without those that their partitions have already. A truncation is a round of its own. */
export const appendRound = async (round: readonly Taken[]): Promise<void> => {
  if (isTruncation(round[0].record)) return truncate(round[0]);
  const byPartition: Taken[][] = [];
  for (const taken of round) {
    const { lane, record } = taken;
    const { target } = lane;
    const partition = record.key === null ? lane.partition % target.topic.partitions : target.partitionOf(record.key);
    if (isAppended(taken, partition)) continue;
    // Replays, discards and erasures need a right in this cluster. An erasure stays a tombstone.
    if (isForViews(record.type)) {
      if (record.key === null) continue;
      taken.record = { ...record, type: undefined };
    }
    (byPartition[partition] ??= []).push(taken);
  }
  await Promise.all(byPartition.map(appendTo));
};

/** A bookmark's time is the send time of its batch's first record, from which a stream works out the others. */
const appendTo = async (own: readonly Taken[], partition: number): Promise<void> => {
  if (own.some(lacksColumns)) await completeRows(own);
  const append = async (batch: readonly Taken[]): Promise<void> => {
    const [{ lane, sendTime: time }] = batch;
    const to = { time, rank: rankOf(batch.at(-1)!) };
    if (!batch.every(({ isEstimable }) => isEstimable))
      await lane.target.announce(
        partition,
        batch.map(({ sendTime }) => sendTime),
        to,
      );
    await lane.target.append(
      partition,
      batch.map(({ record }) => record),
      to,
    );
  };
  for (const wave of wavesOf(own)) await Promise.all(wave.map(append));
};

const lacksColumns = ({ record: { key, headers } }: Taken): boolean =>
  key !== null && headers.at(-1)?.name === UNCHANGED_HEADER;

/** Fills in the large columns that Debezium has left out, from each key's former row. */
const completeRows = async (own: readonly Taken[]): Promise<void> => {
  const { topic, entries } = own[0].lane.target;
  if (topic.view.kind === 'none') return;
  const rows = await entries.all(own.filter(lacksColumns).map(({ record }) => record.key!.toString()));
  for (const taken of own) {
    const { key, value, headers } = taken.record;
    const former = key === null ? undefined : rows.get(key.toString());
    if (former === undefined) continue;
    const row = former !== null && lacksColumns(taken) ? completedRow(value!, headers, former) : null;
    if (row !== null) taken.record = { ...taken.record, value: row, headers: headers.slice(0, -1) };
    rows.set(key!.toString(), taken.record.value?.toString() ?? null);
  }
};

/** Deletes every key, since a compacted topic cannot be cleared. The bookmark moves last, so a later run deletes the rest. */
const truncate = async (taken: Taken): Promise<void> => {
  const { lane, record, sendTime: time } = taken;
  const { target } = lane;
  const hasKeys = target.topic.view.kind !== 'none';
  for (let partition = 0; partition < target.topic.partitions; partition++) {
    if (isAppended(taken, partition)) continue;
    for await (const keys of hasKeys ? target.entries.keyPages(partition) : []) {
      const tombstones = keys.map((key) => ({ key, value: null, timestamp: record.timestamp }));
      await target.append(partition, tombstones, { time, rank: target.rankOf(partition) });
    }
    await target.append(partition, hasKeys ? [] : [record], { time, rank: rankOf(taken) });
  }
};
