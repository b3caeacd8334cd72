import { inOrderOfCreation, topicsOf, type DeclaredTopic } from '#views';
import { ViewFiles, type Warnings } from './view-files.js';
import { viewStepsFor, type ServingCluster, type ViewStep } from './view-forecast.js';

/** `tideline apply` reads a user's files through this interface. It gets no view definitions, because its bundle has its own classes. */
export interface Release {
  /** All declared topics, in an order in which they can be created. */
  readonly topics: readonly DeclaredTopic[];
  viewSteps(cluster: ServingCluster): Promise<ViewStep[]>;
}

/** @throws (rejects) TidelineError `bad-option` */
export const releaseInFiles = async (path: string, warnings: Warnings): Promise<Release> => {
  const files = await ViewFiles.open(path, false, warnings);
  return {
    topics: inOrderOfCreation(topicsOf(files).values()),
    viewSteps: (cluster) => viewStepsFor(cluster, files.definitions),
  };
};
