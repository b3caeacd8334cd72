import type { Replacement } from '../../mutants.js';

const KAFKA = 'apps/materializer/src/intake/kafka';
const RUN = `${KAFKA}/topic-run.js`;
const TIME = `${KAFKA}/kafka-clock.js`;

/** Defects of Kafka's intake that whole nodes must find. */
export const FOLLOW_MUTANTS = {
  'records-are-appended-again': [{ file: `${KAFKA}/round.js`, find: '>= rankOf(taken)', replace: '>= Infinity' }],
  'lanes-are-not-merged': [{ file: RUN, find: 'lane.headTime < first.headTime', replace: 'false' }],
  'moved-key-joins-the-wave': [{ file: `${KAFKA}/waves.js`, find: 'trail.wave + 1', replace: '0' }],
  'read-does-not-wait-for-a-pass': [{ file: RUN, find: 'await pass.ended', replace: 'null' }],
  'greatest-lane-tells-the-time': [{ file: TIME, find: '1 + Math.min(', replace: '1 + Math.max(' }],
  'open-transaction-holds-no-time': [{ file: TIME, find: '.written < next', replace: '.stable < next' }],
  'own-clock-tells-the-time': [
    { file: 'libs/kernel/src/clock.js', find: 'clock.medianMs?.() ?? ownMs', replace: 'ownMs' },
  ],
} as const satisfies Record<string, readonly Replacement[]>;

/** The fault that reveals each mutant. */
export const FAULT_OF: Record<keyof typeof FOLLOW_MUTANTS, string> = {
  'records-are-appended-again': 'kill',
  'lanes-are-not-merged': 'added partition',
  'moved-key-joins-the-wave': 'added partition',
  'read-does-not-wait-for-a-pass': 'slow partition',
  'greatest-lane-tells-the-time': 'open transaction',
  'open-transaction-holds-no-time': 'open transaction',
  'own-clock-tells-the-time': 'wrong clock',
};
