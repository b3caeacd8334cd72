import { SERVER_NODE_FLAGS, launchedServers } from '../../apps/cli/src/node-flags.js';

/**
 * Node's flags for a server that lives as long as a test. It ends before inlining repays the compiler's work, and the collector's threads
 * would only compete with the other servers. The runs with faults in `chaos`, the benchmarks and `processes/command` keep production's flags.
 */
export const SHORT_LIVED_NODE = ['--no-turbo-inlining', '--single-threaded-gc'];

/** Gives these flags to all servers that this process launches from now on. */
export const launchShortLivedServers = (): void => {
  // Reading the source maps takes a fifth of a server's start. Without them, its stack traces still name the functions.
  launchedServers.nodeFlags = [
    ...SERVER_NODE_FLAGS.filter((flag) => flag !== '--enable-source-maps'),
    ...SHORT_LIVED_NODE,
  ];
};

/** Node's flags for a compiler. It keeps most of what it allocates, so early collections would free little. */
export const SHORT_LIVED_COMPILER: readonly string[] = [
  ...SHORT_LIVED_NODE,
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--initial-old-space-size=512',
];

/** Java's options under which a process that lives for a minute takes much less CPU time. They are not for benchmarks. */
export const SHORT_LIVED_JAVA = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
