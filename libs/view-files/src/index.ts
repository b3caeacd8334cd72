export { ViewFiles, topicsInFiles } from './view-files.js';
export { VIEWS_PACKAGE } from './view-modules.js';
