import { originOf, type ClusterAdmin, type CommandLog, type LogTopic } from '#command-log';
import type { AvroSubjects, TopicSink, TopicSinks } from '#kafka-log';
import {
  RestartLoop,
  logTimeNow,
  type AttemptEnd,
  type ErrorCode,
  type GroupId,
  type LoopAttempt,
  type Offset,
} from '#kernel';
import type { NodeProblem, OutletStatus } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { OutletServices } from './outlet-services.js';
import type { OutletPosition, StoredState } from './outlet-states.js';
import { OutletPace } from './outlet-pace.js';
import { openReports } from './outlet-reports.js';
import { OutletRun, type RunOwner } from './outlet-run.js';

const RETRY = { minMs: 100, maxMs: 5_000 };
/** These errors need an operator. Others count as a problem once they have outlasted an election. */
const LASTING: readonly ErrorCode[] = ['bad-request', 'forbidden', 'unauthorized', 'unsupported-version'];
const PASSING_MS_MAX = 10_000;
const THROTTLED =
  "a quota of Kafka slows its publication. If the lag grows, raise producer_byte_rate or request_percentage for this node's user or the client id tideline, or set compression.type in --kafka-config";
const FIRST_RECORD = { limit: 1, maxBytes: 64 * 1024, waitMs: 0 };

export interface SenderParts {
  readonly services: OutletServices;
  readonly log: CommandLog;
  readonly cluster: ClusterAdmin;
  readonly sinks: TopicSinks;
  /** The topics of `--kafka-skip-refused`. */
  readonly skipping: readonly string[];
  /** The subjects of each topic of `--kafka-avro`. */
  readonly subjects: ReadonlyMap<string, AvroSubjects>;
}

/** Begins one run of a topic's outlet after the other, and tells how they fare. */
export class TopicSender implements RunOwner {
  readonly services: OutletServices;
  readonly log: CommandLog;
  readonly clusterId: string;
  readonly sink: TopicSink;
  stored: StoredState | null = null;
  readonly pace: OutletPace;
  readonly skipsRefused: boolean;
  readonly subjects: AvroSubjects | undefined;
  searchedAtMs = -Infinity;
  private readonly cluster: ClusterAdmin;
  private readonly groups: readonly GroupId[];
  private readonly loop: RestartLoop<OutletRun>;
  /** The positions in Kafka, as the last run that knew them has left them. */
  private committed: readonly OutletPosition[] | null = null;
  /** The log time of the oldest record that a failed run has left unpublished. */
  private leftSince = Infinity;

  constructor(
    readonly topic: LogTopic,
    { services, log, cluster, sinks, skipping, subjects }: SenderParts,
  ) {
    const { clusterId, topics } = cluster.describe();
    [this.services, this.log, this.cluster, this.clusterId] = [services, log, cluster, clusterId];
    this.pace = new OutletPace(services.time.clock);
    this.skipsRefused = skipping.includes(topic.name);
    this.subjects = subjects.get(topic.name);
    this.groups = topics.find(({ name }) => name === topic.name)?.partitions.map(({ group }) => group) ?? [];
    // A restored cluster has the same id there, so it finds the positions of the one that it continues.
    this.sink = sinks({ topic: topic.name, id: `tideline-${originOf(clusterId)}-${topic.name}` });
    this.loop = new RestartLoop(services.time, {
      retry: { ...RETRY, rng: services.rng },
      attempt: (attempt) => this.attempt(attempt),
      stop: (run) => run.close(),
      isLasting: ({ code }) => LASTING.includes(code),
      isOverdue: (failure) => this.isOverdue(failure),
      afterFailure: async () => {
        if (this.leftSince === Infinity) this.leftSince = await this.oldestAfter(this.committed ?? this.copied);
      },
    });
    this.loop.restart();
  }

  get problem(): string | null {
    const failures = (this.loop.run?.backlogs ?? []).flatMap(({ failure }) => failure ?? []);
    const ofPartition = failures.find((each) => this.isOverdue(each) || LASTING.includes(each.error.code));
    return (this.loop.problem ?? ofPartition?.error)?.message ?? null;
  }

  /** The problems that do not stop the outlet. */
  get reports(): NodeProblem[] {
    const { name, id } = this.topic;
    const open = this.stored?.state.topicId === id ? openReports(name, this.stored.state.reports) : [];
    const problems = open.map(({ code, finding, advice }) => {
      return {
        code,
        view: '',
        detail: `topic ${name}: ${finding}. ${advice}. To end this report: tideline outlet accept-gap ${name}`,
      };
    });
    if (this.pace.isThrottled)
      problems.push({ code: 'outlet-throttled', view: '', detail: `topic ${name}: ${THROTTLED}` });
    return problems;
  }

  get status(): OutletStatus {
    const { name } = this.topic;
    const times = (this.loop.run?.backlogs ?? []).map(({ pages }) => pages[0]?.logTime ?? Infinity);
    const ageMs = Math.max(0, logTimeNow(this.services.time.clock) - Math.min(this.leftSince, ...times));
    const state = this.problem === null ? 'following' : 'stopped';
    return { topic: name, sink: 'kafka', target: name, state, lagMs: 1000 * Math.floor(ageMs / 1000) };
  }

  /** The offsets from which the logs must be kept. */
  get needs(): { readonly group: GroupId; readonly from: Offset }[] {
    const { copied } = this;
    return this.groups.slice(0, copied.length).map((group, partition) => ({ group, from: copied[partition].next }));
  }

  succeeded(): void {
    this.loop.forgetFailure();
    this.leftSince = Infinity;
  }

  close(): void {
    this.loop.close();
    this.sink.close();
  }

  private get copied(): readonly OutletPosition[] {
    return this.stored?.state.topicId === this.topic.id ? this.stored.state.positions : [];
  }

  private isOverdue({ sinceMs }: { readonly sinceMs: number }): boolean {
    return this.services.time.clock.monotonicMs() - sinceMs >= PASSING_MS_MAX;
  }

  private async attempt(attempt: LoopAttempt<OutletRun>): Promise<AttemptEnd> {
    const { name } = this.topic;
    const { retention = 'state' } = this.cluster.describe().topics.find((each) => each.name === name) ?? {};
    const hasEvents = this.services.declared.byName.get(name)?.kind === 'events';
    const run = new OutletRun(this, { ...this.topic, retention, hasEvents });
    attempt.begin(run);
    await run.run().finally(() => {
      run.close();
      if (run.positions.length > 0) this.committed = run.positions;
    });
    return { pauseMs: 0 };
  }

  /** Returns the log time of the oldest record that can be read at these positions. */
  private async oldestAfter(positions: readonly OutletPosition[]): Promise<number> {
    const { name: topic, id } = this.topic;
    const times = positions.map(({ next: offset }, partition) =>
      this.services.records.read(SYSTEM_USER, { topic, id, partition }, { kind: 'offset', offset }, FIRST_RECORD).then(
        ({ records }) => records[0]?.logTime ?? Infinity,
        () => Infinity,
      ),
    );
    return Math.min(...(await Promise.all(times)));
  }
}
