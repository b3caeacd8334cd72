import type { Replacement } from '../../mutants.js';

const STREAMS = 'libs/views/src/streams';

/** Defects in the time of streams that whole nodes must find. */
export const TIME_MUTANTS = {
  'our-outages-count': [{ file: `${STREAMS}/stream-clock.js`, find: 'if (!followsCommits)', replace: 'if (false)' }],
  'outages-of-kafka-count': [
    {
      file: 'apps/materializer/src/intake/kafka/kafka-clock.js',
      find: 'if (hasBroken || isSlow)',
      replace: 'if (false)',
    },
  ],
  'misplaced-events-are-not-counted': [
    { file: `${STREAMS}/lateness.js`, find: 'excessMs > toleranceMs', replace: 'false' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** The fault that reveals each mutant. */
export const FAULT_OF: Record<keyof typeof TIME_MUTANTS, string> = {
  'our-outages-count': 'silent leader',
  'outages-of-kafka-count': 'outage of Kafka',
  'misplaced-events-are-not-counted': 'moved leaders',
};
