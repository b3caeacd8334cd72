import type { Clock } from '#kernel';
import type { ProjectionDescription, TopicWriters } from '#views';
import type { NodeProblem, StreamFigures } from '#wire';
import { namesTransaction } from './partition/holdups.js';

/** An input's restart, or the end of a history, holds a stream back for less than a minute. Most transactions end much sooner. */
const USUAL_WAIT = { seconds: 60, text: 'a minute' };
const TRANSACTION_WAIT = { seconds: 10, text: 'ten seconds' };
/** A problem that comes and goes has at most one log line in this time. */
const LINE_EVERY_MS = 10 * 60_000;

const LATE_TO = 'give to() the option lateTo in a new version';

const delayAdviceOf = ({ lateDelay, form }: StreamFigures): string => {
  if (lateDelay === undefined) {
    const hasGrace = form?.shape !== 'fold' && form?.shape !== 'deduplicate';
    return `No delay of their records was measured. ${hasGrace ? 'A greater graceMs keeps results open for longer. If the call has the option at, move that to the topic, where delayMs covers it. ' : ''}To set late events aside, ${LATE_TO}`;
  }
  const { measuredMs, coveringMs, topics } = lateDelay;
  const seen = `The greatest delay was ${measuredMs} ms`;
  const forOld = `${LATE_TO}, or load the events in the order of their timestamps into the topics of a new chain`;
  // Only the greatest delay is known here, and a single wrong clock can cause it.
  const forFew = 'If only a few events are that late, see the delays in the list, and choose a';
  if (coveringMs === null)
    return (
      `${seen}. No delayMs covers more than 30 days, and a producer's clock may be wrong. ${forFew} delayMs that covers the others. ` +
      `For the rest, or for a backfill of old events, ${forOld}`
    );
  if (topics.length === 0)
    return `${seen}, which the present delayMs covers. This report ends an hour after the last late event`;
  return (
    `${seen}. To cover it, declare delayMs: ${coveringMs} on ${topics.length === 1 ? 'topic' : 'topics'} ${topics.join(', ')}; results then come that much later, ` +
    `and all events wait in memory for that long. ${forFew} smaller delayMs. ` +
    `For the rest, or for a backfill of old events, which no delayMs helps, ${forOld}`
  );
};

const lateAdviceOf = (stream: StreamFigures): string => {
  if (stream.lateAheadMs === undefined) return delayAdviceOf(stream);
  const ahead =
    `Timestamps were up to ${stream.lateAheadMs} ms ahead of their append, so the stream has counted those events as of their append. ` +
    "Set the producer's clock right, or the cluster's if the status also reports wrong-clock";
  if (stream.lateDelay !== undefined) return `${ahead}. Other events were delayed. ${delayAdviceOf(stream)}`;
  return `${ahead}. To set such events aside, ${LATE_TO}`;
};

/** The problem has no count, because the status shows one node's words for all, and a node may have only some partitions. */
const lateProblems = ({ view, topic, stream }: ProjectionDescription): NodeProblem[] => {
  if (stream?.lastLate?.isRecent !== true || stream.lateTo !== undefined) return [];
  const { partition, offset, key } = stream.lastLate;
  const example = `${partition}:${offset} of topic ${topic}${key === null ? '' : `, with key ${JSON.stringify(key)}`}`;
  const detail =
    `view ${view} has counted late events within the last hour, such as ${example}, so its results may be wrong. ` +
    `${lateAdviceOf(stream)}. To list the events: tideline view late-events ${view}`;
  return [{ code: 'view-late-events', view, detail }];
};

/** The problem lasts until the listed events are replayed or discarded. */
const fullKeyProblems = ({ view, stream }: ProjectionDescription): NodeProblem[] => {
  if (!stream?.fullKeys?.keys) return [];
  const detail =
    `view ${view} has skipped events of keys that are at a limit. The first of each key is listed with the limit, and the others are only ` +
    `counted and cannot be replayed: tideline view dead-letters ${view}. Filter such keys out, divide them, or keep less for them`;
  return [{ code: 'view-key-full', view, detail }];
};

/** Returns the stream with all streams before it. */
const upstreamOf = (input: string, topic: string, writers: TopicWriters): string[] => {
  const streams = new Set(writers.graph.into(topic).filter(({ name }) => name === input));
  for (const { topic: source } of streams) for (const each of writers.graph.into(source)) streams.add(each);
  return [...new Set([input, ...[...streams].map(({ name }) => name)])];
};

const waitProblems = ({ view, topic, stream }: ProjectionDescription, writers: TopicWriters): NodeProblem[] => {
  if (stream?.waitsFor === undefined) return [];
  const { stream: input, partition, reason, seconds } = stream.waitsFor;
  const usual = namesTransaction(reason) ? TRANSACTION_WAIT : USUAL_WAIT;
  if (seconds < usual.seconds) return [];
  const remedy = namesTransaction(reason)
    ? "the transaction's producer commits or aborts it"
    : input === topic
      ? 'that topic does: tideline intake list'
      : `that stream does: tideline view describe ${input}`;
  const detail =
    `view ${view} has waited for more than ${usual.text} for ${input}, partition ${partition}${reason && ` (${reason})`}. ` +
    `Nothing is lost, and it goes on when ${remedy}`;
  return [{ code: 'view-waiting', view, detail, causes: upstreamOf(input!, topic, writers) }];
};

/** Returns the streams that have counted late events, have keys at a limit, or have waited for long. None of that is a fault of the node. */
export const streamProblems = (views: readonly ProjectionDescription[], writers: TopicWriters): NodeProblem[] =>
  views.flatMap((view) => [...lateProblems(view), ...fullKeyProblems(view), ...waitProblems(view, writers)]);

/** Logs each problem when it begins. */
export class StreamProblemLog {
  /** For each problem, when it was last seen. */
  private readonly seenAtMs = new Map<string, number>();

  constructor(
    private readonly clock: Clock,
    private readonly write: (line: string) => void,
  ) {}

  note(problems: readonly NodeProblem[]): void {
    const nowMs = this.clock.monotonicMs();
    for (const [key, atMs] of this.seenAtMs) if (nowMs - atMs >= LINE_EVERY_MS) this.seenAtMs.delete(key);
    for (const { code, view, detail } of problems) {
      if (!this.seenAtMs.has(`${code}/${view}`)) this.write(detail);
      this.seenAtMs.set(`${code}/${view}`, nowMs);
    }
  }
}
