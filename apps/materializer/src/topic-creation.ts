import type { ClusterAdmin } from '#command-log';
import {
  KAFKA_INTAKE,
  LEVEL_OF,
  ProblemLog,
  TidelineError,
  assertLevel,
  differenceText,
  statedDifferences,
  toTidelineError,
  topicSettingsOf,
  type Scheduler,
  type TopicSettings,
} from '#kernel';
import type { TidelineOptions } from '#platform';
import {
  constraintsOf,
  followsPostgres,
  inOrderOfCreation,
  unknownFieldProblems,
  type DeclaredTopic,
  type DeclaredTopics,
} from '#views';
import type { NodeProblem } from '#wire';
import type { KafkaIntake } from './intake/kafka/kafka-intake.js';
import type { TopicBindings } from './intake/postgres/topic-bindings.js';

/** The pause between two looks at the topics. It is shorter at the start, since the node's readiness waits. */
const ROUND_MS = 1_000;
const FIRST_ROUND_MS = 20;

const DELETED = 'it was deleted. Remove the declaration, or create it with: tideline apply FILE';

type TopicOptions = Pick<TidelineOptions, 'topics' | 'kafkaTopics' | 'kafkaFollow'>;

export interface TopicCreationParts {
  readonly declared: DeclaredTopics;
  readonly cluster: Pick<ClusterAdmin, 'describe' | 'refresh' | 'controller'>;
  readonly options: TopicOptions & Pick<TidelineOptions, 'deploys'>;
  readonly scheduler: Scheduler;
  readonly warn: (line: string) => void;
  /** Null on a node without a source, to which topics with `postgres` are ordinary ones. */
  readonly bindings: TopicBindings | null;
  readonly kafka: KafkaIntake | null;
}

/** @throws TidelineError `bad-option` if `--topics` would create a declared topic with other settings than the stated ones, or a topic has two sources */
export const assertAgreement = (
  declared: ReadonlyMap<string, DeclaredTopic>,
  { topics, kafkaTopics, kafkaFollow }: TopicOptions,
): void => {
  const twice = kafkaTopics.find((name) => followsPostgres(declared.get(name)));
  if (twice !== undefined)
    throw new TidelineError('bad-option', `topic ${twice} follows PostgreSQL, so take it out of --kafka-topics`);
  for (const { name } of kafkaFollow) {
    const why = followsPostgres(declared.get(name))
      ? 'follows PostgreSQL'
      : constraintsOf(declared).has(name) && "takes part in unique or belongsTo, which Kafka's producers do not obey";
    if (why) throw new TidelineError('bad-option', `topic ${name} ${why}, so take it out of --kafka-follow`);
  }
  // The topic `default` is in the option even if nobody has named it.
  for (const option of topics.filter(({ name }) => name !== 'default' && declared.has(name))) {
    const differences = statedDifferences(
      declared.get(option.name)!.settings,
      topicSettingsOf(option) as TopicSettings,
    );
    if (differences.length === 0) continue;
    const message = `topic ${option.name} is declared, so take it out of --topics, where ${differences.map(differenceText).join(', ')}`;
    throw new TidelineError('bad-option', message);
  }
};

/**
 * Creates the declared topics that have never existed or that a release adds, and reports those that differ from their declarations. It alters none: two releases
 * would take turns, and a shorter retention deletes data.
 */
export class TopicCreation {
  /** True until each declared topic was found, created or refused. */
  isStarting = true;
  /** A test node runs without the database on purpose, so it logs that, and leaves it out of the status. */
  isTestNode = false;
  private isClosed = false;
  private isLooking = false;
  private cancelRound: () => void = () => undefined;
  private readonly problemLog = new ProblemLog((line) => this.parts.warn(line));
  /** The reason why each missing topic is not created, by the topic's name. */
  private readonly obstacles = new Map<string, string>();

  constructor(private readonly parts: TopicCreationParts) {}

  start(): void {
    const { declared, options, warn } = this.parts;
    for (const { name, settings } of declared.byName.values()) {
      const ignored = Object.keys(settings).filter((key) => key !== 'view' || settings.view?.kind !== 'none');
      if (options.kafkaTopics.includes(name) && ignored.length > 0)
        warn(
          `topic ${name} is one of Kafka: it is created and changed there, and its declared settings do not apply: ${ignored.join(', ')}`,
        );
    }
    this.hurry();
  }

  /** Looks at the topics now, and not only after the usual pause. It forgets the obstacles, which may be those of another declaration. */
  hurry(): void {
    this.obstacles.clear();
    this.cancelRound();
    if (!this.isLooking) void this.round();
  }

  /** Whether the topic is declared and about to be created. */
  isDue(topic: string): boolean {
    return !this.obstacles.has(topic) && this.missing.some(({ name }) => name === topic);
  }

  /** Returns why a missing topic is not created; undefined if no obstacle is known. */
  obstacleOf(topic: string): string | undefined {
    return this.obstacles.get(topic);
  }

  get problems(): NodeProblem[] {
    const warnings = this.isTestNode ? [] : this.warnings;
    return [
      ...this.topicProblems,
      ...warnings.map((detail): NodeProblem => ({ code: 'postgres-missing', view: '', detail })),
    ];
  }

  private get topicProblems(): NodeProblem[] {
    const { topics } = this.parts.cluster.describe();
    const serving = this.own.filter(({ name }) => this.parts.declared.byName.has(name));
    const own = serving.flatMap(({ name, settings }): NodeProblem[] => {
      const topic = topics.find((each) => each.name === name);
      if (topic === undefined) {
        const obstacle = this.obstacles.get(name);
        const detail = `topic ${name} is declared and is not created: ${obstacle}`;
        return obstacle === undefined ? [] : [{ code: 'topic-missing', view: '', detail }];
      }
      const differences = statedDifferences(settings, topic).map(differenceText);
      const detail = `topic ${name} differs from its declaration: ${differences.join(', ')}. Change the declaration, or the topic with: tideline ${this.parts.options.deploys ? 'deploy' : 'apply'} FILE`;
      return differences.length === 0 ? [] : [{ code: 'topic-differs', view: '', detail }];
    });
    return [...own, ...(this.parts.bindings?.problemsOf(serving) ?? [])];
  }

  /** Development can run without the database on purpose, so its absence is only a warning. */
  private get warnings(): string[] {
    const names = this.own.filter(followsPostgres).map(({ name }) => name);
    if (this.parts.bindings !== null || names.length === 0) return [];
    return [
      `this node has no --postgres, although these topics are declared to follow PostgreSQL: ${names.join(', ')}. A topic that has never followed the database stays an ordinary, writable topic, and gets none of its changes. To follow the database, start all nodes with --postgres URL before anything writes to these topics`,
    ];
  }

  /** Such a declaration has started a node of 0.5.0 with a clean status, so it is only logged. */
  private get unknownFields(): string[] {
    return [...this.parts.declared.byName.values()].flatMap((declared) =>
      unknownFieldProblems(declared).map((problem) => `topic ${declared.name}: ${problem}`),
    );
  }

  /** The declared topics that are not external, with those that a staged release adds. */
  private get own(): DeclaredTopic[] {
    const { declared, options } = this.parts;
    return [...declared.prepared.values()].filter(({ name }) => !options.kafkaTopics.includes(name));
  }

  /** The topics to create. */
  private get missing(): DeclaredTopic[] {
    const existing = new Set(this.parts.cluster.describe().topics.map(({ name }) => name));
    return inOrderOfCreation(this.own).filter(
      ({ name }) => !existing.has(name) && this.obstacles.get(name) !== DELETED,
    );
  }

  private async round(): Promise<void> {
    const { scheduler } = this.parts;
    this.isLooking = true;
    // A failure that passes by itself ends the round, and the next one tries again.
    await this.createMissing().catch(() => undefined);
    const isBound = await this.parts.bindings?.bind(this.own).then(
      () => true,
      () => false,
    );
    this.isLooking = false;
    if (this.isClosed) return;
    this.isStarting &&= isBound === false || this.missing.some(({ name }) => !this.obstacles.has(name));
    this.problemLog.update([
      ...this.topicProblems.map(({ detail }) => detail),
      ...this.warnings,
      ...this.unknownFields,
    ]);
    this.cancelRound = scheduler.after(this.isStarting ? FIRST_ROUND_MS : ROUND_MS, () => void this.round());
  }

  private async createMissing(): Promise<void> {
    const { cluster } = this.parts;
    if (this.missing.length === 0) return;
    await cluster.refresh();
    if (cluster.describe().clusterId === '') return;
    for (const declared of this.missing) await this.create(declared);
    await cluster.refresh();
  }

  private async create(declared: DeclaredTopic): Promise<void> {
    const { cluster, options, bindings, kafka } = this.parts;
    const { name, settings } = declared;
    if (this.isClosed) return;
    // Where `--topics` names the topic too, it does not matter which of the two creates it.
    const option = options.topics.find((topic) => topic.name === name);
    try {
      assertLevel(cluster.describe(), LEVEL_OF.declaredTopics, 'declared topics');
      const ofKafka = kafka?.names(name) ? await kafka.defaultsOf(declared) : null;
      const topic = {
        name,
        ...(topicSettingsOf(option ?? { ...ofKafka, ...settings }) as TopicSettings),
        ...(ofKafka && { intake: KAFKA_INTAKE }),
        ...(await bindings?.settingsOf(declared)),
      };
      const { exists } = await cluster.controller.ensureTopic(topic);
      // A restart must not undo a deletion. But somebody has asked for a release, so its new topics are created even under a former name.
      const isAdded = this.parts.declared.staged.value?.has(name) === true && !this.parts.declared.byName.has(name);
      if (!exists && isAdded) await cluster.controller.createTopic(topic);
      if (exists || isAdded) this.obstacles.delete(name);
      else this.obstacles.set(name, DELETED);
    } catch (thrown) {
      const { retriable, message } = toTidelineError(thrown);
      if (retriable) throw thrown;
      this.obstacles.set(name, message);
    }
  }

  close(): void {
    this.isClosed = true;
    this.cancelRound();
  }
}
