import { abilitiesOf, viewOffsetOf, type LogTopic } from '#command-log';
import { LEVEL_OF, NO_OFFSET, TidelineError, newCountIn, pause, retryDelayMs, toTidelineError } from '#kernel';
import {
  haltOf,
  isLasting,
  topicOfSource,
  type DerivedPlan,
  type IntakeCalls,
  type TopicWriter,
  type TopicWriters,
} from '#views';
import { feedServiceV1, type DrainRequest } from '#wire';
import type { ReadRequest } from '../partition/served-view.js';
import { ReadPriority } from './read-priority.js';
import { HERE, type SourceHosts } from './source-hosts.js';
import type { PartitionHost } from '../partition/hosted-partition.js';

/** The first host of a writer has this long before the next one is asked. Each further attempt has twice the time. */
const FIRST_ATTEMPT_MS = 500;
const RETRY = { minMs: 5, maxMs: 200 };

/** The writers of this host. */
export interface LocalWriters extends Pick<IntakeCalls, 'drainIntake'> {
  readonly writers: TopicWriters;
  drain(request: DrainRequest): Promise<void>;
  /** Whether this host knows without waiting that a partition of a stream has sent everything up to the offset. */
  isDrained(request: DrainRequest): boolean;
}

/** One drain of all writers before a view. Each topic is drained once. */
interface Run {
  deadlineMs: number;
  /** A probe leaves the intakes out, since each is probed by the node that runs it. */
  readonly isProbe?: true;
  readonly topics: Map<string, Promise<unknown>>;
  /** The intake's report for each drained topic that lacks rows of its table. */
  readonly lacks: Map<string, string>;
}

/**
 * Lets a default read of a derived view wait for the intakes, streams and publishers that lead to its sources, upstream first. The read then takes
 * its barriers, which include what those have appended. The reads of one turn of the event loop share a drain.
 */
export class Upstream {
  readonly priority: ReadPriority;
  private next: { readonly run: Run; readonly begun: Promise<void> } | null = null;

  constructor(
    private readonly parts: Pick<PartitionHost, 'log' | 'clock' | 'scheduler'>,
    private readonly hosts: SourceHosts,
    private readonly local: LocalWriters,
  ) {
    this.priority = new ReadPriority(parts.scheduler);
  }

  /** Calls `read` with the time that is left. Reads that ask for no new barriers do not wait. */
  after<T>(
    { name, plans }: { readonly name: string; readonly plans: readonly DerivedPlan[] },
    { at, timeoutMs, ignoresHalt }: ReadRequest,
    read: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    if (at?.maxLagMs !== 0 || ignoresHalt) return read(timeoutMs);
    const topics = this.topicsBefore(name, plans);
    const isPlain = (topic: string): boolean =>
      this.writersOf(topic).length === 0 && this.isKnown(topic) && !this.isBound(topic);
    if (topics.every(isPlain)) return read(timeoutMs);
    const deadlineMs = this.parts.clock.monotonicMs() + timeoutMs;
    const answer = this.drainAll(topics, timeoutMs).then(
      ({ lacks }) => {
        // The view halts by itself, but only the intake can name the rows.
        for (const [topic, reason] of lacks) if (plans[0].haltingTopics.has(topic)) throw haltOf(name, reason);
        return read(this.leftMs({ deadlineMs }));
      },
      (thrown: unknown) => {
        const { code, message, details } = toTidelineError(thrown);
        throw new TidelineError(code, `view ${name} cannot have all writes: ${message}`, { cause: thrown, details });
      },
    );
    return this.priority.during(answer);
  }

  /** Resolves when the streams and publishers before a view have appended what a default read of it would wait for. */
  async probe(name: string, plans: readonly DerivedPlan[], timeoutMs: number): Promise<void> {
    const deadlineMs = this.parts.clock.monotonicMs() + timeoutMs;
    const run: Run = { deadlineMs, isProbe: true, topics: new Map(), lacks: new Map() };
    await Promise.all(this.topicsBefore(name, plans).map((topic) => this.drainTopic(topic, run)));
  }

  private topicsBefore(name: string, plans: readonly DerivedPlan[]): string[] {
    const topics = plans.flatMap(({ sources }) => sources.map(topicOfSource));
    return [...topics, ...this.local.writers.topicsOfStatesIn(name)];
  }

  /** Resolves when these topics have the records that follow from every write which was acknowledged before the call. */
  async drain(topics: readonly string[], timeoutMs: number): Promise<void> {
    await this.drainAll(topics, timeoutMs);
  }

  /** Drains one topic. Resolves with the intake's report if the topic still lacks rows of its table, and otherwise with null. */
  async lackOf(topic: string, timeoutMs: number): Promise<string | null> {
    return (await this.drainAll([topic], timeoutMs)).lacks.get(topic) ?? null;
  }

  private async drainAll(topics: readonly string[], timeoutMs: number): Promise<Run> {
    const { clock, scheduler } = this.parts;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const { run, begun } = (this.next ??= {
      run: { deadlineMs, topics: new Map(), lacks: new Map() },
      begun: new Promise<void>((resolve) => scheduler.defer(() => resolve(void (this.next = null)))),
    });
    run.deadlineMs = Math.max(run.deadlineMs, deadlineMs);
    await begun;
    await Promise.all(topics.map((topic) => this.drainTopic(topic, run)));
    return run;
  }

  /** Hosts of 0.3.0 cannot be asked, so a read that depends on no stream waits for publishers only once there are none. */
  private writersOf(topic: string): TopicWriter[] {
    const { writers } = this.local;
    return this.hosts.level >= LEVEL_OF.streams || writers.isBehindStream(topic) ? writers.of(topic) : [];
  }

  /** Whether an intake fills the topic. */
  isBound(topic: string): boolean {
    return abilitiesOf(this.parts.log.topics.find(({ name }) => name === topic)).needsDrain;
  }

  private isKnown(topic: string): boolean {
    return this.parts.log.topics.some(({ name }) => name === topic);
  }

  /** Resolves with null for a topic that does not exist, and so has no writes. */
  private lookUp(topic: string): Promise<LogTopic | null> {
    return this.parts.log.topic(topic).catch((thrown: unknown) => {
      if (toTidelineError(thrown).code === 'unknown-topic') return null;
      throw thrown;
    });
  }

  private leftMs({ deadlineMs }: Pick<Run, 'deadlineMs'>): number {
    return Math.max(1, Math.ceil(deadlineMs - this.parts.clock.monotonicMs()));
  }

  private drainTopic(topic: string, run: Run): Promise<unknown> {
    const drain = (): Promise<unknown> =>
      this.isBound(topic)
        ? this.drainIntake(topic, run)
        : Promise.all(this.writersOf(topic).map((writer) => this.drainWriter(writer, run)));
    // A node that has just started knows no topics yet, and so would take a bound one for an ordinary one.
    const drained = run.topics.get(topic) ?? (this.isKnown(topic) ? drain() : this.lookUp(topic).then(drain));
    run.topics.set(topic, drained);
    return drained;
  }

  private async drainIntake(topic: string, run: Run): Promise<void> {
    if (run.isProbe) return;
    const { lack } = await this.local.drainIntake({ topic, timeoutMs: this.leftMs(run), isForwarded: false });
    if (lack !== undefined) run.lacks.set(topic, lack.reason);
  }

  private async drainWriter(writer: TopicWriter, run: Run): Promise<void> {
    const { log, scheduler } = this.parts;
    // A publisher's host reads its view by default, and so drains what is before that.
    if (writer.kind === 'stream') await this.drainTopic(writer.source, run);
    for (let attempts = 0; ; attempts++) {
      const source = await this.lookUp(writer.source);
      if (source === null) return;
      const partitions = writer.isPartitioned ? source.partitions : 1;
      try {
        const all = Array.from({ length: partitions }, (_, partition) => ({
          view: writer.view,
          partition,
          partitions,
        }));
        return void (await Promise.all(all.map((asked) => this.drainPartition(writer, source, asked, run))));
      } catch (thrown) {
        const count = newCountIn(thrown);
        if (count === null) throw thrown;
        if (this.leftMs(run) === 1) throw new TidelineError('not-ready', `topic ${source.name} is gaining partitions`);
        await log.untilPartitions?.(source.name, count, this.leftMs(run));
        await pause(scheduler, retryDelayMs(attempts, RETRY));
      }
    }
  }

  /** The hosts are asked in the order of their turns, so that the one which appends anyway does the work. */
  private async drainPartition(
    { kind }: TopicWriter,
    { name: topic, id }: LogTopic,
    asked: Pick<DrainRequest, 'view' | 'partition' | 'partitions'>,
    run: Run,
  ): Promise<void> {
    const { hosts, local, parts } = this;
    const place = { topic, partition: asked.partition };
    const options = { timeoutMs: this.leftMs(run), isUntimed: true };
    const offset = kind === 'stream' ? viewOffsetOf(await parts.log.barrier({ ...place, id }, options)) : NO_OFFSET;
    if (local.isDrained({ ...asked, offset, timeoutMs: 0 })) return;
    let behindOpen: TidelineError | null = null;
    let answered: TidelineError | null = null;
    for (let attempts = 0, refusals = 0; ; attempts++) {
      const candidates = hosts.inTurn(place);
      const host = candidates[attempts % candidates.length] ?? HERE;
      const timeoutMs = Math.min(this.leftMs(run), FIRST_ATTEMPT_MS * 2 ** attempts);
      const request = { ...asked, offset, timeoutMs };
      try {
        // The host's own timeout comes first, since its error has the reason.
        return await (host === HERE
          ? local.drain(request)
          : hosts.ask(host, feedServiceV1.drain, request, timeoutMs + RETRY.maxMs));
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (error.code === 'transaction-open') behindOpen = error;
        // A host that is away says nothing about the writer.
        if (error.code !== 'connection-lost' || answered === null) answered = error;
        refusals = isLasting(error) || error.code === 'view-halted' ? refusals + 1 : 0;
        if (error.code === 'repartitioned' || refusals >= Math.max(1, candidates.length) || this.leftMs(run) === 1)
          // The last attempt may be too short for its host to find the transaction.
          throw error.code === 'timeout' ? (behindOpen ?? error) : answered;
        if (attempts + 1 >= candidates.length) await pause(parts.scheduler, retryDelayMs(attempts, RETRY));
      }
    }
  }
}
