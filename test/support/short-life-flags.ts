/**
 * Node's flags for a server that lives as long as a test. It ends before inlining repays the compiler's work, and the collector's threads
 * would only compete with the other servers. The chaos runs, the benchmarks and `processes/command` keep production's flags.
 */
export const SHORT_LIVED_NODE = ['--no-turbo-inlining', '--single-threaded-gc'];

/** Java's options under which a process that lives for a minute takes much less CPU time. They are not for benchmarks. */
export const SHORT_LIVED_JAVA = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
