import type { LogTopic, Target } from '#command-log';
import { KAFKA_INTAKE, NO_OFFSET, isTidelineError, pause, toTidelineError, type Offset } from '#kernel';
import type { TopicWriters } from '#views';
import {
  MARK_WRITER,
  encodeMark,
  feedServiceV1,
  type IntakeTimeAnswer,
  type IntakeTimeRequest,
  type TimeAnswer,
  type TimeRequest,
} from '#wire';
import { HERE, type SourceHosts } from '../derived/source-hosts.js';
import { BookmarkedWriter } from '../partition/sending/bookmarked-writer.js';
import type { AwaitedInput, PartitionHost } from '../partition/hosted-partition.js';

/** The time after which another host of a stream is asked. */
const HOST_MS = 1_000;
/** The time that an intake's node gets to tell how far it is. */
const INTAKE_MS = 500;

/** The least time between the beginnings of two rounds for one topic, unless a read waits. */
const ROUND_EVERY_MS = 25;

/** The streams of this host. */
export interface LocalStreams {
  readonly writers: TopicWriters;
  time(request: TimeRequest): Promise<TimeAnswer>;
  intakeTime(request: IntakeTimeRequest): Promise<IntakeTimeAnswer>;
}

export type TimeNeed = Pick<TimeRequest, 'wanted' | 'isForRead'>;

/** The least answer of a topic's writers, and the input that has given it. That is null if no stream writes the topic. */
export interface LeastTime {
  readonly before: number;
  readonly input: (Omit<AwaitedInput, 'sinceMs'> & Pick<TimeAnswer, 'awaitsProducers'>) | null;
}

/** One partition of a stream that this host asks. */
interface Input {
  /** The greatest answer so far. */
  before: number;
  /** The place of the host that is asked first, among the partition's hosts. */
  turn: number;
}

/**
 * Appends the *marks* of the topics that streams write. A mark says that all records before a send time have arrived in a partition. It is
 * the least answer of every partition of every stream that writes the topic, by this host's declarations. An answer stays true, so any host
 * may append a mark at any time. Hosts agree on a stream's results because they read the same marks, however their declarations differ.
 * A topic that follows Kafka has its intake as its only input.
 *
 * The log thus needs no list of inputs, and moving the time takes one append for each partition, not one for each of its inputs. A stream
 * that is added as an input later holds the time until it has caught up, and its old events are late.
 */
export class Marks {
  private readonly rounds = new Map<string, Promise<LeastTime>>();
  private readonly roundsAtMs = new Map<string, number>();
  private readonly inputs = new Map<string, Input>();
  private readonly writers = new Map<string, { readonly writer: BookmarkedWriter; last: Promise<unknown> }>();

  constructor(
    private readonly parts: PartitionHost,
    private readonly hosts: SourceHosts,
    private readonly local: LocalStreams,
  ) {}

  hasInputs(topic: string): boolean {
    return this.local.writers.graph.into(topic).length > 0 || this.followsKafka(topic);
  }

  askIntake(topic: string, need: TimeNeed): Promise<IntakeTimeAnswer> {
    return this.local.intakeTime({ topic, ...need, timeoutMs: INTAKE_MS, isForwarded: false });
  }

  /** Asks the topic's writers. A caller shares the round that is under way, and so may get less than it wants. */
  least(topic: string, { wanted, isForRead }: TimeNeed): Promise<LeastTime> {
    const key = `${topic}/${isForRead}`;
    const round =
      this.rounds.get(key) ?? this.askAll(topic, { wanted, isForRead }).finally(() => this.rounds.delete(key));
    this.rounds.set(key, round);
    return round;
  }

  /** Appends a mark if it says more than the last one, or passes `needed`. Returns its last offset, or 0 if this host has appended none. */
  append(target: Target, before: number, needed = Infinity): Promise<Offset> {
    const key = `${target.id}/${target.partition}`;
    const identity = { writer: MARK_WRITER, hostsBefore: () => 0 };
    const own = this.writers.get(key) ?? { writer: new BookmarkedWriter(this.parts, target, identity), last: null! };
    const { writer } = own;
    const append = async (): Promise<Offset> => {
      const mark = { before, delays: this.local.writers.graph.delaysIn(target.topic) };
      // The remembered bookmark is outdated after another host's mark.
      for (let attempts = 0; attempts < 2; attempts++) {
        const last = writer.bookmark ?? (await writer.read());
        if (before <= last.time && before <= needed) break;
        if (await writer.appendBatch(({ sequence }) => encodeMark(mark, sequence))) return writer.lastOffset;
      }
      return NO_OFFSET;
    };
    const appended = Promise.resolve(own.last).then(append, append);
    this.writers.set(key, Object.assign(own, { last: appended }));
    return appended;
  }

  private followsKafka(topic: string): boolean {
    return this.parts.log.topics.some(({ name, intake }) => intake === KAFKA_INTAKE && name === topic);
  }

  private async askAll(topic: string, need: TimeNeed): Promise<LeastTime> {
    const { log, clock, scheduler } = this.parts;
    const restMs = (this.roundsAtMs.get(topic) ?? -Infinity) + ROUND_EVERY_MS - clock.monotonicMs();
    if (restMs > 0 && !need.isForRead) await pause(scheduler, restMs);
    this.roundsAtMs.set(topic, clock.monotonicMs());
    if (this.followsKafka(topic)) {
      const { before, ...holdup } = await this.askIntake(topic, need).catch((thrown: unknown) => ({
        before: 0,
        partition: 0,
        reason: toTidelineError(thrown).message,
      }));
      return { before, input: { stream: topic, ...holdup, awaitsProducers: true } };
    }
    const streams = new Map(
      this.local.writers.graph.into(topic).map((stream) => [`${stream.name} ${stream.topic}`, stream]),
    );
    const answers = await Promise.all(
      [...streams.values()].map(async ({ name: view, topic: from }) => {
        const source = await log.topic(from).catch((error: unknown) => {
          // A topic that does not exist has no events.
          if (isTidelineError(error, 'unknown-topic')) return null;
          throw error;
        });
        const { partitions = 0 } = source ?? {};
        const requests = Array.from({ length: partitions }, (_, partition) => ({
          view,
          partition,
          partitions,
          ...need,
        }));
        const all = await Promise.all(requests.map((request) => this.ask(source!, request)));
        // A child begins only once its parent has sent everything before the fence, so the parent must not wait for it.
        const isUnborn = (child: number): boolean =>
          all.some((answer, parent) => parent !== child && child % answer.partitions === parent);
        return all.filter((_, partition) => !isUnborn(partition));
      }),
    );
    const all = answers.flat();
    if (all.length > 0) return all.reduce((least, each) => (each.before < least.before ? each : least));
    // The streams that once wrote the topic are gone.
    return { before: need.wanted + 1, input: null };
  }

  /** Never rejects: an input without an answer holds the time at 0. */
  private async ask(
    { name: topic, id }: LogTopic,
    request: TimeRequest,
  ): Promise<LeastTime & Pick<TimeAnswer, 'partitions'>> {
    const { hosts, local } = this;
    const { view: stream, partition, partitions } = request;
    const key = `${stream}/${id}/${partition}`;
    const input = this.inputs.get(key) ?? { before: 0, turn: 0 };
    this.inputs.set(key, input);
    const candidates = hosts.inTurn({ topic, partition });
    let reason = '';
    for (let left = Math.max(1, candidates.length); left > 0; left--, input.turn++) {
      const host = candidates[input.turn % candidates.length] ?? HERE;
      try {
        const answer = await (host === HERE
          ? local.time(request)
          : hosts.ask(host, feedServiceV1.time, request, HOST_MS));
        // This host may be behind the others, or may not be the one that sends.
        if (answer.before <= Math.min(request.wanted, input.before)) input.turn++;
        input.before = Math.max(input.before, answer.before);
        return {
          before: answer.before,
          partitions: answer.partitions,
          input: { stream, partition, reason: answer.reason, awaitsProducers: answer.awaitsProducers },
        };
      } catch (thrown) {
        const error = toTidelineError(thrown);
        // A host that does not run the stream, or is away, says least about it.
        if (reason === '' || !['unknown-view', 'connection-lost'].includes(error.code)) reason = error.message;
        if (error.code === 'repartitioned') break;
      }
    }
    return { before: 0, partitions, input: { stream, partition, reason, awaitsProducers: false } };
  }
}
