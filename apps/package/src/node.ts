/** All that the package has of the server. It is bundled once, and runs with the package's own Nest or with the application's. */
export { startStandalone } from '#apps/standalone';
export * from '#backup';
export { openCatalog } from '#catalog';
export { machineMemory, makeJoinSecret, viewBytesMaxOf } from '#platform';
export { nodeFileSystem, verifyDataDirectory } from '#storage';
export { bundleViews, releaseInFiles } from '#view-files';
export { InjectView, StandaloneModule, ViewHandle } from './nest-application.js';
export { startTestNode } from './testing.js';
