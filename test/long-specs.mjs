/**
 * The specs that `npm run test:all` adds to `npm test`: they need more than Node, or take long. Each is a folder or the start of a file name.
 * They are divided into shares of about equal time, which take turns in CI. A spec belongs to the first share that has it.
 */
export const SHARES = {
  clients: [
    'test/e2e/backup/unsaved-partitions.',
    'test/e2e/console/',
    'test/e2e/grpc/clients.',
    'test/e2e/import/history.',
    'test/e2e/kafka/clients.',
    'test/e2e/kafka/exactly-once.',
    'test/e2e/kafka/leader-failures.',
    'test/e2e/kafka/transactional-clients.',
    'test/e2e/redis/other-languages.',
    'test/e2e/redis/python.',
    'test/nexmark/live.',
    'test/packages/',
    'test/processes/postgres/histories.',
    'test/processes/stream-upgrade.',
    'test/processes/transfers.',
    'test/processes/windows.',
    'test/recipes/restore.',
  ],
  faults: [
    'test/bench/bench.',
    'test/chaos/chaos.',
    'test/chaos/life/life.',
    'test/processes/backup/',
    'test/processes/postgres/faults.',
    'test/sim/every-scenario.',
    'test/sim/nodes/every-chore.',
    'test/sim/nodes/membership.',
    'test/sim/nodes/stream-status.',
  ],
  sources: [
    'test/e2e/kafka-topics/oauth.',
    'test/e2e/kafka-topics/real-broker.',
    'test/e2e/kafka-topics/restarted-views.',
    'test/e2e/kafka-topics/round-trip/',
    'test/e2e/kafka-topics/same-application.',
    'test/e2e/postgres/',
    'test/sim/nodes/follow/crossings.',
    'test/sim/nodes/intake/crossings.',
    'test/sim/nodes/intake/stream-time.',
    'test/sim/nodes/outlet/',
    'test/sim/nodes/publish/',
  ],
  operations: ['test/processes/'],
};

export const LONG_SPECS = Object.values(SHARES).flat();
