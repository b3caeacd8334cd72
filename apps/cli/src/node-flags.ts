/**
 * The flags of Node that every server process runs with; package.json, Dockerfile and bin/tideline.cjs have the same.
 *
 * Batches live a few milliseconds: long enough to outlive V8's default young generation of 16 MiB under load. With a larger one they die in
 * it, which gave 10 to 20 % more records a second when ingesting batches.
 *
 * V8 begins a full collection as soon as the old generation has no room for a whole young one. With 45 MB alive, a limit of 87 MB and a
 * young generation of 64 MB that is always true: three collections a second, half of a node's CPU time. So the limit starts above both.
 */
export const SERVER_NODE_FLAGS = ['--enable-source-maps', '--max-semi-space-size=64', '--initial-old-space-size=256'];

/** The flags with which `ClusterLauncher` starts servers. The test runner replaces them by flags that suit a short life. */
export const launchedServers: { nodeFlags: readonly string[] } = { nodeFlags: SERVER_NODE_FLAGS };
