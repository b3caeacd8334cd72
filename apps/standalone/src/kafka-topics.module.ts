import { Inject, Logger, Module, type DynamicModule, type OnModuleInit, type Provider } from '@nestjs/common';
import { merge } from 'rxjs';
import { COMMAND_LOG } from '#apps/raft-log';
import { withExternalTopics, type LogPorts } from '#command-log';
import { KafkaCommandLog } from '#kafka-log';
import { FaultJudge, HealthRegistry, PLATFORM, type Platform } from '#platform';
import { DeclaredTopics } from '#views';
import type { NodeProblem } from '#wire';
import { kafkaAccessOf } from './kafka-access.js';

/** Injection token of the LogPorts that have the topics of a Kafka beside those of the cluster. */
export const PORTS_WITH_KAFKA = Symbol('LogPorts with topics of a Kafka');

/** The code of the problem in the cluster's status. */
const UNREADABLE = 'kafka-unreadable';

/** Lets Kafka's topics follow the `view` of their declarations, which `--watch` may change. It belongs in a module that sees both. */
export const DECLARED_KAFKA_VIEWS: Provider = {
  provide: Symbol('declared views of Kafka topics'),
  inject: [KafkaCommandLog, DeclaredTopics],
  useFactory: (kafka: KafkaCommandLog, { changes }: DeclaredTopics) =>
    changes.subscribe((topics) =>
      kafka.omitViews(
        [...topics.values()].flatMap(({ name, settings }) => (settings.view?.kind === 'none' ? name : [])),
      ),
    ),
};

const hiddenTopic = (name: string): NodeProblem => ({
  code: 'kafka-topic-hidden',
  view: '',
  detail:
    `topic ${name} of --kafka-topics is not read, because this cluster has a topic of that name. To keep its states and go on with Kafka's records, ` +
    `use --kafka-follow ${name}:earliest or ${name}:latest instead. Otherwise delete the cluster's topic`,
});

const expiringTable = (name: string): NodeProblem => ({
  code: 'kafka-rows-expire',
  view: name,
  detail:
    `topic ${name} has Debezium's changes of a table, and Kafka's retention deletes them, so rows that do not change leave its views. ` +
    'Give it cleanup.policy=compact, and let Debezium take a new snapshot if rows are missing',
});

const untimedTopic = (name: string): NodeProblem => ({
  code: 'kafka-no-timestamps',
  view: name,
  detail:
    `topic ${name} has records without a timestamp, so windows and projections see them as of 1970. ` +
    'Let the producer set timestamps, or give the topic message.timestamp.type=LogAppendTime in Kafka',
});

/** Topics of a Kafka beside those of the cluster. */
@Module({})
export class KafkaTopicsModule implements OnModuleInit {
  constructor(
    @Inject(KafkaCommandLog) private readonly kafka: KafkaCommandLog,
    @Inject(HealthRegistry) private readonly health: HealthRegistry,
    @Inject(COMMAND_LOG) private readonly ports: LogPorts,
    @Inject(PLATFORM) private readonly platform: Platform,
  ) {
    platform.stop.at('logs', () => kafka.close());
  }

  /** @throws TidelineError `bad-option` */
  static forRoot({ options, module, machine }: Platform, raftLog: DynamicModule): DynamicModule {
    const kafka = kafkaAccessOf(options);
    return {
      module: KafkaTopicsModule,
      imports: [module, raftLog],
      providers: [
        {
          provide: KafkaCommandLog,
          useFactory: () =>
            new KafkaCommandLog({
              ...kafka,
              topics: options.kafkaTopics,
              isWritable: options.kafkaWrite,
              clock: machine.clock,
              scheduler: machine.scheduler,
              report: (message) => new Logger('KafkaTopics').warn(message),
            }),
        },
        {
          provide: PORTS_WITH_KAFKA,
          inject: [COMMAND_LOG, KafkaCommandLog],
          useFactory: (ports: LogPorts, log: KafkaCommandLog) => withExternalTopics(ports, log),
        },
      ],
      exports: [PORTS_WITH_KAFKA, KafkaCommandLog],
    };
  }

  /** The settings that make views wrong. All nodes share them, so they take none out of service. */
  private get mistakes(): NodeProblem[] {
    const own = this.ports.log.topics;
    const hidden = this.platform.options.kafkaTopics.filter((name) => own.some((topic) => topic.name === name));
    return [
      ...hidden.map(hiddenTopic),
      ...this.kafka.expiringTables.map(expiringTable),
      ...this.kafka.untimedTopics.map(untimedTopic),
    ];
  }

  private logMistakes(): void {
    let said: readonly string[] = [];
    const subscription = merge(this.ports.log.topicChanges, this.kafka.topicChanges).subscribe(() => {
      const details = this.mistakes.map(({ detail }) => detail);
      for (const detail of details) if (!said.includes(detail)) new Logger('KafkaTopics').warn(detail);
      said = details;
    });
    this.platform.stop.at('services', () => subscription.unsubscribe());
  }

  onModuleInit(): void {
    this.logMistakes();
    this.ports.beats?.problemSources.add(() => this.mistakes);
    const judge = new FaultJudge(this.platform.machine.clock, 0);
    this.health.register('kafka', () => {
      const { problems, warnings, topics, isDescribed } = this.kafka;
      const said = [...problems, ...this.mistakes.map(({ detail }) => detail), ...warnings].join('; ');
      if (isDescribed && problems.length === 0) return judge.passed(said || `${topics.length} topics`);
      const detail = said || 'the brokers have not named the topics yet';
      return judge.failed({ detail, isOwn: this.ports.beats?.isAloneWith(UNREADABLE) === true, progress: 0 });
    });
    this.ports.beats?.problemSources.add(() =>
      this.kafka.problems.map((detail) => ({ code: UNREADABLE, view: '', detail })),
    );
  }
}
