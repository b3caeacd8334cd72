import { VIEW_TIME_MAX_MS, revealed, type DeclaredField, type FollowedTopic, type OutletTopic } from '#kernel';
import {
  constraintsOf,
  declaredFieldOf,
  followedTopicOf,
  outletTopicsOf,
  inOrderOfCreation,
  timeWarningsOf,
  topicsOf,
  type DeclaredTopic,
} from '#views';
import { tryOnStoredData, type DataScope, type DataTrial } from './data-trial.js';
import { tryDeclaration, type DeclarationFinding } from './declaration-trial.js';
import { rowFilterOf } from './filters/row-filter.js';
import { OldInstances, type DeclaringCluster } from './old-instances.js';
import type { StoringCluster, StoredValue } from './stored-values.js';
import { watchCalls, type WatchdogUser } from './supervision/watchdog.js';
import { ViewFiles, type Warnings } from './view-files.js';
import { viewStepsFor, type ServingCluster, type ViewStep } from './view-forecast.js';
import { ViewTrial, type ViewFinding } from './view-trial.js';

export interface DryRun extends DataTrial {
  readonly ofViews: readonly ViewFinding[];
  readonly ofDeclarations: readonly DeclarationFinding[];
}

/** `tideline apply` reads a user's files through this interface. It gets no view definitions, because its bundle has its own classes. */
export interface Release {
  /** All declared topics, in an order in which they can be created. */
  readonly topics: readonly DeclaredTopic[];
  /** @throws TidelineError `bad-option` */
  followedTopics(): FollowedTopic[];
  outlets(): OutletTopic[];
  /** Whether a topic has `unique` or `belongsTo`. */
  readonly hasConstraints: boolean;
  /** Returns null for a topic of events, and for one with an `upgrade`. */
  fieldOf(topic: string, field: string): DeclaredField | null;
  viewSteps(cluster: ServingCluster): Promise<ViewStep[]>;
  /** Tries the declarations on the stored data of `scope`, and compares them with their own schemas and with the running ones. */
  dryRun(cluster: StoringCluster & DeclaringCluster, scope: DataScope | 'none'): Promise<DryRun>;
}

const NO_DATA: DataTrial = { findings: [], entries: 0, records: 0 };

const watchdogUser = (warnings: Warnings): WatchdogUser => ({
  timeMaxMs: VIEW_TIME_MAX_MS,
  stopped: ({ boundary }, { message, place }, canBeStopped) => {
    if (!canBeStopped) warnings.warn(`${boundary.title}: ${message}, at ${place}`);
  },
  warn: (message) => warnings.warn(message),
});

/** @throws (rejects) TidelineError `bad-option` */
export const releaseInFiles = async (path: string, warnings: Warnings): Promise<Release> => {
  const files = await ViewFiles.open(path, false, warnings);
  const topics = inOrderOfCreation(topicsOf(files).values());
  return {
    topics,
    followedTopics: () => topics.flatMap((each) => followedTopicOf(each) ?? []),
    hasConstraints: constraintsOf(topicsOf(files)).size > 0,
    outlets: () => outletTopicsOf(topics),
    fieldOf: (name, field) =>
      declaredFieldOf(
        topics.find((each) => each.name === name),
        field,
      ),
    dryRun: async (cluster, scope) => {
      const views = new ViewTrial(scope === 'none' ? [] : files.definitions);
      const stopWatching = watchCalls(watchdogUser(warnings));
      for (const declared of topics) {
        const problem = rowFilterOf(declared)?.idProblem;
        if (problem !== undefined) warnings.warn(`topic ${declared.name}: ${revealed(problem)}`);
      }
      for (const warning of timeWarningsOf(files.definitions)) warnings.warn(warning);
      const old = new OldInstances();
      const visit = (declared: DeclaredTopic, value: StoredValue): void => {
        views.take(declared, value);
        old.take(declared, value);
      };
      try {
        const trial = scope === 'none' ? NO_DATA : await tryOnStoredData(cluster, topics, { scope, visit });
        const ofDeclarations = topics.flatMap(tryDeclaration);
        for (const declared of topics) ofDeclarations.push(...(await old.findingsOf(cluster, declared)));
        return { ...trial, ofViews: views.findings, ofDeclarations };
      } finally {
        stopWatching();
      }
    },
    viewSteps: (cluster) => viewStepsFor(cluster, files.definitions),
  };
};
