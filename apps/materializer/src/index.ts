export {
  MaterializerModule,
  VIEW_QUERY,
  type CommandLogSource,
  type MaterializerModuleOptions,
} from './materializer.module.js';
export { serveViewQuery } from './serve-view-query.js';
export {
  InjectView,
  ViewHandle,
  viewHandleToken,
  type PageOptions,
  type ReadOptions,
  type StatePage,
  type ViewStateChange,
  type ViewStateEntry,
} from './reads/view-handle.js';
export { TopicCreation } from './topic-creation.js';
export type { HostedPartition } from './partition/hosted-partition.js';
export { ViewHost } from './view-host.js';
