/** The specs that `npm run test:all` adds to `npm test`: they need more than Node, or take long. Each is a folder or the start of a file name. */
export const LONG_SPECS = [
  'test/bench/bench.',
  'test/chaos/chaos.',
  'test/chaos/life/life.',
  'test/e2e/backup/unsaved-partitions.',
  'test/e2e/console/',
  'test/e2e/grpc/clients.',
  'test/e2e/kafka/clients.',
  'test/e2e/kafka/exactly-once.',
  'test/e2e/kafka/leader-failures.',
  'test/e2e/kafka/transactional-clients.',
  'test/e2e/kafka-topics/real-broker.',
  'test/e2e/redis/other-languages.',
  'test/e2e/redis/python.',
  'test/packages/',
  'test/processes/',
  'test/sim/every-scenario.',
];
