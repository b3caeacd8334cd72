import type { ClusterDescription, TopicSource } from '#command-log';
import { KAFKA_INTAKE, LEVEL_OF, TidelineError, assertLevel, toTidelineError, type GivenTopicSettings } from '#kernel';
import type { DeclaredTopic } from '#views';
import type { IntakeStatus, NodeProblem } from '#wire';
import type { SnapshotStore } from '../../snapshots/snapshot-store.js';
import { runnerOf } from '../intake-runner.js';
import type { Start } from './followed-state.js';
import { TopicIntake, type TopicIntakeParts } from './topic-intake.js';

const NAMES_SHOWN_MAX = 20;

export interface KafkaIntakeOptions {
  readonly source: TopicSource;
  /** The topics of `--kafka-follow`. */
  readonly topics: readonly { readonly name: string; readonly start: Start | null }[];
  readonly isWritable: boolean;
  readonly snapshots: Pick<SnapshotStore, 'sources'>;
}

/** The intakes of the topics that follow Kafka. Each topic has a node of its own that runs it, so the topics spread over the nodes. */
export class KafkaIntake {
  private readonly running = new Map<string, TopicIntake>();
  private bound = new Set<string>();

  constructor(private readonly parts: KafkaIntakeOptions & TopicIntakeParts) {}

  names(topic: string): boolean {
    return this.parts.topics.some(({ name }) => name === topic);
  }

  /** Runs the intakes for which it is this node's turn; none with null. */
  follow(description: ClusterDescription | null): void {
    const { parts, running, bound: before } = this;
    this.bound = new Set(description?.topics.filter(({ intake }) => intake === KAFKA_INTAKE).map(({ name }) => name));
    for (const { name, start } of parts.topics) {
      const topic = description?.topics.find((each) => each.name === name);
      const group = topic && runnerOf(description!, name) === parts.node ? topic.partitions[0].group : undefined;
      if (before.has(name) && !this.bound.has(name)) running.get(name)?.restart();
      if (running.get(name)?.group === group) continue;
      running.get(name)?.close();
      if (group === undefined) running.delete(name);
      else running.set(name, new TopicIntake(parts, name, group, start));
    }
  }

  runningOf(topic: string): TopicIntake | undefined {
    return this.running.get(topic);
  }

  /** @throws TidelineError `not-leader` */
  followerOf(topic: string): TopicIntake {
    const intake = this.running.get(topic);
    if (intake === undefined) throw new TidelineError('not-leader', 'another node runs the intake now');
    return intake;
  }

  get status(): IntakeStatus | null {
    const own = [...this.running.values()].filter(({ name }) => this.bound.has(name));
    if (own.length === 0) return null;
    const topics = own.map(({ status }) => status);
    const state = topics.every((topic) => topic.state === 'waiting') ? 'starting' : 'following';
    const lags = own.flatMap(({ lagMs }) => lagMs ?? []);
    const figures = { lagMs: lags.length > 0 ? Math.max(...lags) : null, lagBytes: null, retainedBytes: null };
    const isStopped = topics.every((topic) => topic.state === 'stopped');
    return {
      source: KAFKA_INTAKE,
      label: this.parts.source.label,
      state: isStopped ? 'stopped' : state,
      ...figures,
      topics,
    };
  }

  get problems(): NodeProblem[] {
    const { topics, declared, cluster } = this.parts;
    const existing = cluster.describe().topics;
    const undeclared = topics
      .filter(
        ({ name }) => existing.length > 0 && !declared.byName.has(name) && !existing.some((each) => each.name === name),
      )
      .map(
        ({ name }) =>
          `topic ${name} is in --kafka-follow, and is not declared. Declare it in --views, or name one that is: ${[...declared.byName.keys()].slice(0, NAMES_SHOWN_MAX).join(', ') || 'there is none'}`,
      );
    return [
      ...[...this.running.values()].flatMap(({ problem }) => problem ?? []),
      ...undeclared.map((detail): NodeProblem => ({ code: 'intake-unbound', view: '', detail })),
    ];
  }

  /** Returns the settings that a new topic has unless its declaration states others. @throws (rejects) TidelineError `bad-request` · `unsupported-version` */
  async defaultsOf({ name, kind, settings }: DeclaredTopic): Promise<GivenTopicSettings> {
    const { source, snapshots, topics } = this.parts;
    // An older leader of the metadata would create the topic without its intake.
    assertLevel(this.parts.cluster.describe(), LEVEL_OF.intakes, 'topics that follow Kafka');
    const waits = (cause: unknown): never => {
      throw new TidelineError('bad-request', `it waits for Kafka's topic: ${toTidelineError(cause).message}`, {
        cause,
      });
    };
    const { id, partitions } = await source.topic(name).catch(waits);
    const hasStart = topics.some((topic) => topic.name === name && topic.start !== null);
    if (!hasStart && snapshots.sources(id).some(({ view }) => view !== name)) {
      const message = `this node has read it by --kafka-topics, and its views may count records that Kafka no longer has. To compute them anew from what Kafka has, name it as ${name}:earliest`;
      throw new TidelineError('bad-request', message);
    }
    if (settings.retention !== undefined || settings.compact !== undefined) return { partitions };
    if (kind === 'values' && settings.view?.kind !== 'none') return { partitions, compact: true };
    return { partitions, retention: { ms: await source.retentionMsOf(name).catch(waits) } };
  }
}
