export { bundleViews } from './bundling/bundling.js';
export { releaseInFiles } from './release.js';
export { ViewFiles } from './view-files.js';
export type { ViewStep } from './view-forecast.js';
