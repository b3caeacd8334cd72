import { merge } from 'rxjs';
import { repeatWithin } from '#kernel';
import { alwaysUniqueOf, indexesOfTopic, rowReaderOf, type DeclaredTopic, type IndexedTable } from '#views';
import type { HostedPartition, PartitionHost } from '../hosted-partition.js';

type BuildingHost = Pick<PartitionHost, 'share' | 'memory' | 'declared'>;

export const declareIndexes = (content: IndexedTable, declared: DeclaredTopic | undefined): void => {
  content.declare(indexesOfTopic(declared), rowReaderOf(declared));
  content.unique = alwaysUniqueOf(declared);
};

/**
 * Builds the indexes of `by` while the partition applies its log and answers other reads. A topic has those of its declaration, and
 * builds those of a staged declaration beside them.
 */
export const buildIndexesOf = (partition: HostedPartition, host: BuildingHost): void => {
  const { content, subscriptions } = partition;
  let isRunning = false;
  const build = (): void => {
    if (isRunning || (content.fields?.isBuilding !== true && content.staged?.fields?.isBuilding !== true)) return;
    isRunning = true;
    host.share.run((left) => {
      isRunning = false;
      if (partition.isClosed) return;
      repeatWithin(left, () => content.fields?.buildStep() === true || content.staged?.fields?.buildStep() === true);
      host.memory.check();
      build();
    });
  };
  // A change may make the indexes start over, and so does the end of a halt.
  subscriptions.add(merge(partition.applied, partition.indexesResumed).subscribe(build));
  if (partition.projection !== null || host.declared === undefined) return build();
  const declarations = host.declared.changes.subscribe((topics) => {
    declareIndexes(content, topics.get(partition.target.topic));
    build();
  });
  subscriptions.add(declarations);
  const staged = host.declared.building.subscribe((topics) => {
    const declared = topics?.get(partition.target.topic);
    if (declared === undefined) content.unstage();
    else content.stage(indexesOfTopic(declared), rowReaderOf(declared));
    build();
  });
  subscriptions.add(staged);
};
