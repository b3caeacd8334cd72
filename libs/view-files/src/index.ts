export { bundleViews } from './bundling/bundling.js';
export { releaseInFiles, type Release } from './release.js';
export { tryOnStoredData, type DataFinding, type DataScope, type DataTrial } from './data-trial.js';
export type { DeclarationFinding } from './declaration-trial.js';
export { rowFilterOf, type RowFilter } from './filters/row-filter.js';
export { ViewFiles } from './view-files.js';
export type { ViewStep } from './view-forecast.js';
export { Supervisor } from './supervision/supervisor.js';
export { watchCalls } from './supervision/watchdog.js';
