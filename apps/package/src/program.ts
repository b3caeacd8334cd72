/** The server with all its dependencies, Nest included, for `tideline start`, `tideline verify` and `tideline/testing`. */
export { startStandalone } from '#apps/standalone';
export { nodeFileSystem, verifyDataDirectory } from '#storage';
export { startTestNode } from './testing.js';
