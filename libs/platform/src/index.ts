export { whyDeploysAreUnsafe } from './deploy-safety.js';
export * from './health.js';
export type { HttpEdge, HttpOptions } from './http/http-adapter.js';
export * from './http/problem-details.js';
export { ProblemFilter } from './http/problem-filter.js';
export { TidelineLogger, type LoggerOptions, type LogSink } from './logger.js';
export { joinSecretOf, makeJoinSecret } from './join-secret.js';
export { machineMemory, memoryForViews, viewBytesMaxOf } from './machine-room.js';
export { systemHeap, type Heap } from './heap.js';
export { HEAP_FULL_SHARE, LiveHeap } from './live-heap.js';
export { systemMachine, type Machine } from './machine.js';
export * from './metrics.js';
export * from './metrics-history.js';
export { formatAddress, isLoopback, parseAddress, type Address } from './options/address.js';
export type { TopicOption } from './options/option-kind.js';
export {
  APPS,
  OPTION_NAMES,
  OPTION_TABLE,
  type AppName,
  type OptionName,
  type OptionSpec,
} from './options/option-table.js';
export { curlCommand, optionsHelp, optionsMarkdown } from './options/options-help.js';
export {
  envOf,
  flagOf,
  loadOptions,
  wantsHelp,
  yamlKeyOf,
  type OptionProblem,
  type OptionSources,
  type TidelineOptions,
} from './options/options.js';
export { portsOf } from './options/ports.js';
export { httpEdgeOf, openPlatform, type Platform } from './platform.js';
export { OPTIONS, PLATFORM } from './platform-module.js';
export { probeSchema } from './probes.js';
export * from './process-end.js';
export { toRpcException, toRpcPayload, type RpcPayload } from './rpc-payload.js';
export { checkParsedJson, parseJson, UNSAFE_NAMES, type JsonLimits } from './safe-json.js';
export { createApp, listen, runServer, type ServerApp } from './run-server.js';
export { TlsFiles } from './tls-files.js';
export { ConnectionLimits } from './connection-limits.js';
export { seldom } from './seldom.js';
export * from './fault-judge.js';
export { reportOutletMetrics } from './outlet-metrics.js';
