import { Inject, Logger, Module, type DynamicModule, type OnModuleInit } from '@nestjs/common';
import { COMMAND_LOG } from '#apps/raft-log';
import { withSharedTopics, type LogPorts } from '#command-log';
import { KafkaCommandLog } from '#kafka-log';
import { FaultJudge, HealthRegistry, PLATFORM, type Platform } from '#platform';
import { kafkaAccessOf } from './kafka-access.js';

/** Injection token of the LogPorts that have the topics of a Kafka beside those of the cluster. */
export const PORTS_WITH_KAFKA = Symbol('LogPorts with topics of a Kafka');

/** The code of the problem in the cluster's status. */
const UNREADABLE = 'kafka-unreadable';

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
          useFactory: (ports: LogPorts, log: KafkaCommandLog) => withSharedTopics(ports, log),
        },
      ],
      exports: [PORTS_WITH_KAFKA],
    };
  }

  onModuleInit(): void {
    const judge = new FaultJudge(this.platform.machine.clock, 0);
    this.health.register('kafka', () => {
      const { problems, warnings, topics, isDescribed } = this.kafka;
      const said = [...problems, ...warnings].join('; ');
      if (isDescribed && problems.length === 0) return judge.passed(said || `${topics.length} topics`);
      const detail = said || 'the brokers have not named the topics yet';
      return judge.failed({ detail, isOwn: this.ports.beats?.isAloneWith(UNREADABLE) === true, progress: 0 });
    });
    this.ports.beats?.problemSources.add(() =>
      this.kafka.problems.map((detail) => ({ code: UNREADABLE, view: '', detail })),
    );
  }
}
