/** The specs that `npm run test:all` adds to `npm test`: they need more than Node, or take long. Each is a folder or the start of a file name. */
export const LONG_SPECS = [
  'test/bench/bench.',
  'test/chaos/chaos.',
  'test/chaos/life/life.',
  'test/e2e/backup/unsaved-partitions.',
  'test/e2e/console/',
  'test/e2e/grpc/clients.',
  'test/e2e/import/history.',
  'test/e2e/kafka/clients.',
  'test/e2e/kafka/exactly-once.',
  'test/e2e/kafka/leader-failures.',
  'test/e2e/kafka/transactional-clients.',
  'test/e2e/kafka-topics/real-broker.',
  'test/e2e/postgres/',
  'test/e2e/redis/other-languages.',
  'test/e2e/redis/python.',
  'test/nexmark/live.',
  'test/packages/',
  'test/processes/',
  'test/recipes/restore.',
  'test/sim/every-scenario.',
  'test/sim/nodes/every-chore.',
  'test/sim/nodes/intake/crossings.',
  'test/sim/nodes/intake/stream-time.',
  'test/sim/nodes/membership.',
  'test/sim/nodes/outlet/',
  'test/sim/nodes/stream-status.',
];

/** CI has no time for all of these, so each commit leaves one list out. `TIDELINE_TEST_LEFT_OUT` has its number. */
export const ALTERNATING_SPECS = [
  [
    'test/sim/every-scenario.',
    'test/sim/nodes/intake/crossings.',
    'test/processes/limits/requests.',
    'test/processes/shapes.',
  ],
  [
    'test/sim/nodes/every-chore.',
    'test/sim/nodes/intake/stream-time.',
    'test/processes/mistakes.',
    'test/processes/second-day.',
  ],
];
