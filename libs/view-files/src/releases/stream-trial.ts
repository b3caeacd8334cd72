import type { CommandLog } from '#command-log';
import { asOffset, isTidelineError } from '#kernel';
import { Stream, triedViews, type FoldedEvent, type StreamDefinition } from '#views';
import { decodeFrom } from '#wire';

/** The trial runs in one turn of a serving node, so it takes few records. */
const RECORDS_MAX = 200;
const BYTES_MAX = 256 * 1024;

/** The events of the sample that a stream's next version fails on, beside the number for the serving one. */
export interface StreamSkips {
  readonly count: number;
  readonly before: number;
  readonly example: string;
  /** True if a call did not return, which no option can allow. */
  readonly halts: boolean;
}

/** Returns the last records of the topic's first partition that has any. */
const sampleOf = async (log: CommandLog, topic: string): Promise<FoldedEvent[]> => {
  for (let partition = 0; partition < (await log.topic(topic)).partitions; partition++) {
    const { firstOffset, lastOffset } = await log.extent({ topic, partition });
    const from = asOffset(Math.max(firstOffset, lastOffset - RECORDS_MAX + 1));
    const { batches } = await log.fetch({ topic, partition }, from, { maxBytes: BYTES_MAX, maxWaitMs: 0 });
    const records = [...decodeFrom(batches, from, {})].flat().slice(0, RECORDS_MAX);
    const events = records.flatMap(({ key, value, type, headers, timestamp, logTime, op }) => {
      if (value === null || op) return [];
      const texts = Object.fromEntries(
        headers.map(({ name, value: text }) => [name, Buffer.from(text ?? '').toString()]),
      );
      return {
        value,
        timestamp,
        logTime,
        headers: { 'content-type': 'application/json', ...texts },
        ...(key && { key }),
        ...(type && { type }),
      };
    });
    if (events.length > 0) return events;
  }
  return [];
};

const failuresOf = (stream: StreamDefinition, sample: readonly FoldedEvent[]): string[] => {
  const [views] = triedViews([stream]);
  for (const event of sample) {
    try {
      views.append(stream.topic, event);
    } catch (error) {
      // A value may be no JSON, and a failure may have halted the stream. The list below has the latter.
      if (!isTidelineError(error)) throw error;
    }
    if (stream.boundary.overruns.size > 0) break;
  }
  return views.deadLetters(new Stream(stream.stream)).map(({ error }) => error);
};

/**
 * Runs a stream's next version over recent events, in memory. It cannot be built before the switch as a view is, because it would send
 * records. The sample lacks earlier states and the rows of lookups, so only failures that the serving version does not share count.
 * Returns null if there are none, or if the events cannot be read.
 */
export const tryStream = async (
  log: CommandLog,
  next: StreamDefinition,
  serving: StreamDefinition | undefined,
): Promise<StreamSkips | null> => {
  const sample = await sampleOf(log, next.topic).catch(() => []);
  const failures = failuresOf(next, sample);
  const [stopped] = next.boundary.overruns.values();
  if (stopped !== undefined) return { count: 1, before: 0, example: stopped.message, halts: true };
  const before = failures.length === 0 || serving === undefined ? 0 : failuresOf(serving, sample).length;
  return failures.length > before ? { count: failures.length, before, example: failures.at(-1)!, halts: false } : null;
};
