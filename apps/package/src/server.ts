/** `tideline/server`: a complete node, as a process or as a part of your application. */
export { startStandalone, type StandaloneParts } from '#apps/standalone';
export { StandaloneModule, type NodeInApplication } from './nest-application.js';
