import { Module, type DynamicModule } from '@nestjs/common';
import type { Transport } from '#net';
import type { Platform } from '#platform';
import { REPLICA_LIMITS } from '#replica';
import { LogProcess } from './log-process.js';
import { LogService, partitionOf } from './log-service.js';
import { addressesOf, openNode, partsOf } from './open-node.js';

/** Injection token of the LogPorts of this process. */
export const COMMAND_LOG = Symbol('CommandLog');

/** The share of a small machine's memory that the logs may take for recent entries. */
const CACHE_SHARE = 1 / 16;

/** The replicated log of this process. Exports COMMAND_LOG and LogProcess. */
@Module({})
export class RaftLogModule {
  static forRoot(platform: Platform, transport: Transport): DynamicModule {
    const { options, logger, metrics, machine } = platform;
    return {
      module: RaftLogModule,
      imports: [platform.module],
      providers: [
        {
          provide: LogProcess,
          useFactory: async () => {
            const say = (message: string): void => logger.log(message);
            const directory = await openNode(platform, transport, say);
            const { nodeId } = directory.membership!;
            logger.setNode(nodeId);
            metrics.setNode(nodeId);
            const seconds = metrics.histogram('tideline_storage_sync_seconds');
            const labels = new WeakMap<object, { observe(value: number): void }>();
            const filesMax = machine.files.max;
            const environment = { ...machine, transport, ...(filesMax < Infinity && { filesMax }) };
            const log: LogProcess = new LogProcess(environment, {
              options,
              directory,
              addresses: addressesOf(options),
              holds: partsOf(options),
              scale: {
                limits: {
                  nodeBytesMax: Math.min(REPLICA_LIMITS.nodeBytesMax, machine.memory.bytesMax() * CACHE_SHARE),
                },
              },
              say,
              sayError: (message) => logger.error(message),
              onFatal: (error) => machine.fatal(error, logger),
              // A node whose removal is complete finishes its requests. Any other that is refused must not acknowledge anything more.
              onRefused: async (refusal) => {
                if (log.record?.leaving === 'removed' && 'removed' in refusal.details) await platform.stop.run();
                machine.exitRejected(refusal);
              },
              onSync: (id, elapsedMs) => {
                const group = log.node.group(id);
                if (!group) return;
                let series = labels.get(group);
                if (!series) {
                  const partition = partitionOf(log, id);
                  if (!partition) return;
                  labels.set(group, (series = seconds.labels(partition)));
                }
                series.observe(elapsedMs / 1000);
              },
            });
            platform.followClocks(() => log.medianMs);
            if (options.app === 'standalone') platform.rejectPeers(() => log.rejectionOfStrangers);
            return log;
          },
        },
        { provide: COMMAND_LOG, inject: [LogProcess], useFactory: (log: LogProcess) => log.ports },
        LogService,
      ],
      exports: [COMMAND_LOG, LogProcess],
    };
  }
}
