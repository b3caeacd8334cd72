import { Logger, Module, type DynamicModule } from '@nestjs/common';
import { GatewayServices, KafkaOutlets } from '#apps/gateway';
import { COMMAND_LOG } from '#apps/raft-log';
import type { LogPorts } from '#command-log';
import { AvroSubjects, BrokerSink, SchemaRegistry, type TopicSinks } from '#kafka-log';
import { TidelineError } from '#kernel';
import { reportOutletMetrics, type Platform } from '#platform';
import { kafkaAccessOf } from './kafka-access.js';

const brokerSinksOf = ({ options, machine }: Platform): TopicSinks => {
  const { access } = kafkaAccessOf(options);
  return (names) => new BrokerSink(names, access, machine.scheduler);
};

/** Returns the subjects of each topic of `--kafka-avro`. @throws TidelineError `bad-option` */
const subjectsOf = ({ options }: Platform): Map<string, AvroSubjects> => {
  if (options.kafkaAvro.length === 0) return new Map();
  const { registry: access } = kafkaAccessOf(options);
  if (access === null)
    throw new TidelineError('bad-option', '--kafka-avro needs schema.registry.url in the file of --kafka-config');
  const registry = new SchemaRegistry(access);
  return new Map(options.kafkaAvro.map((topic) => [topic, new AvroSubjects(registry, topic)]));
};

const warn = (line: string): void => new Logger('Outlet').warn(line);

/** The outlets of `--kafka-publish`. */
@Module({})
export class KafkaOutletsModule {
  /** `imports` has the modules of the log and of the gateway. @throws TidelineError `bad-option` */
  static forRoot(platform: Platform, imports: DynamicModule[], sinks = brokerSinksOf(platform)): DynamicModule {
    const names = [...new Set(platform.options.kafkaPublish)];
    const skipping = platform.options.kafkaSkipRefused;
    const subjects = subjectsOf(platform);
    const useFactory = ({ log, cluster, beats }: LogPorts, services: GatewayServices): KafkaOutlets => {
      const outlets = new KafkaOutlets({
        names,
        skipping,
        subjects,
        services,
        log,
        cluster: cluster!,
        beats: beats!,
        sinks,
        warn,
      });
      platform.stop.at('services', reportOutletMetrics(platform.metrics, outlets));
      platform.stop.at('services', () => outlets.close());
      return outlets;
    };
    const providers = [{ provide: KafkaOutlets, inject: [COMMAND_LOG, GatewayServices], useFactory }];
    return { module: KafkaOutletsModule, imports, providers };
  }
}
