import { sourceNameOf, LEVEL_OF, TidelineError, assertLevel } from '#kernel';
import type { ClusterMetadata } from './metadata.js';

/* The rules between a topic and the topic that its expired entries go to. Pure. */

/** Checks that the expired entries of `source` may go to `target`. Errors: `unsupported-version`, `not-ready`, `bad-request`. */
export const checkExpiryTarget = (source: string, target: string, { topics, members }: ClusterMetadata): void => {
  const nodes = [...members.nodes.values()].filter(({ state }) => state !== 'gone');
  assertLevel({ level: members.level, nodes }, LEVEL_OF.expiredTo, 'expiredTo');
  const path = [source];
  for (let next: string | undefined = target; next !== undefined; next = topics.get(next)?.expiredTo) {
    path.push(next);
    if (next === source)
      throw new TidelineError('bad-request', `expired entries would go round in a circle: ${path.join(' → ')}`);
  }
  if (topics.get(target)?.growth !== undefined && members.level < LEVEL_OF.splitTargets)
    throw new TidelineError('bad-request', `topic ${target} is gaining partitions: name it in expiredTo afterwards`);
  if (topics.get(target)?.intake !== undefined)
    throw new TidelineError(
      'bad-request',
      `expiredTo names ${target}, which follows ${sourceNameOf(topics.get(target)!.intake!)} and takes no writes`,
    );
  if (topics.has(target)) return;
  const message = `expiredTo names ${target}, which is no topic of this cluster: create it first`;
  throw new TidelineError('bad-request', message, { details: { topic: target } });
};

/** Errors: `bad-request` if the expired entries of another topic go to this one. */
export const assertNoExpiryTarget = (name: string, { topics }: ClusterMetadata): void => {
  const sources = [...topics.values()].filter(({ expiredTo }) => expiredTo === name).map((topic) => topic.name);
  if (sources.length === 0) return;
  const way = `tideline topic alter ${sources[0]} --no-expired-to`;
  const message = `the expired entries of ${sources.join(', ')} go to topic ${name}; change that first: ${way}`;
  throw new TidelineError('bad-request', message, { details: { sources } });
};
