import { inOrderOfCreation, topicsOf, type DeclaredTopic } from '#views';
import { tryOnStoredData, type DataScope, type DataTrial } from './data-trial.js';
import type { StoringCluster } from './stored-values.js';
import { ViewFiles, type Warnings } from './view-files.js';
import { viewStepsFor, type ServingCluster, type ViewStep } from './view-forecast.js';

/** `tideline apply` reads a user's files through this interface. It gets no view definitions, because its bundle has its own classes. */
export interface Release {
  /** All declared topics, in an order in which they can be created. */
  readonly topics: readonly DeclaredTopic[];
  viewSteps(cluster: ServingCluster): Promise<ViewStep[]>;
  tryOnData(cluster: StoringCluster, scope: DataScope): Promise<DataTrial>;
}

/** @throws (rejects) TidelineError `bad-option` */
export const releaseInFiles = async (path: string, warnings: Warnings): Promise<Release> => {
  const files = await ViewFiles.open(path, false, warnings);
  const topics = inOrderOfCreation(topicsOf(files).values());
  return {
    topics,
    tryOnData: (cluster, scope) => tryOnStoredData(cluster, topics, { scope }),
    viewSteps: (cluster) => viewStepsFor(cluster, files.definitions),
  };
};
