import { confidential, isReservedName } from '#kernel';
import type { NodeProblem } from '#wire';
import { isOpen, type HostedView } from './partition/hosted-view.js';
import type { HostedViews } from './partition/hosted-views.js';

/** The entries that one call searches after a start. That takes a few milliseconds. */
const SEARCHED_ENTRIES_MAX = 500_000;
const KEY_CHARS_SHOWN = 100;

/**
 * The keys of an external topic are looked for in all partitions. Kafka Streams writes a changelog record to the partition of its task,
 * whatever the key, and nothing changes that.
 */
const readsByPlace = ({ name, definition, external, partitions }: HostedView): boolean =>
  definition === null &&
  external === null &&
  partitions.length > 1 &&
  !isReservedName(name) &&
  !name.endsWith('-changelog');

/** Returns a problem for each topic whose view has a key in a partition that is not its own. Such records are valid in a mere log. */
export const misplacedKeyProblems = (views: HostedViews): NodeProblem[] => {
  const budget = { entries: SEARCHED_ENTRIES_MAX };
  return [...views.values()].filter(readsByPlace).flatMap(({ name, partitions }) => {
    for (const { view, partition } of partitions.filter(isOpen)) {
      const key = view.misplacedKey(partition, budget);
      if (key === null) continue;
      const quoted = confidential([name], JSON.stringify(key.toString().slice(0, KEY_CHARS_SHOWN)));
      const detail =
        `topic ${name} has keys outside their partitions, such as ${quoted} in partition ${partition}, so reads, conditions and views miss them. ` +
        'Let its writers name no partition, or set partitioner=murmur2_random. Then write each such key again, and append its deletion to the wrong partition. ' +
        'A topic that is only a log needs no view: create it with --view none';
      return { code: 'keys-misplaced', view: name, detail };
    }
    return [];
  });
};
