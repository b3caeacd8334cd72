export { ViewFiles, topicsInFiles } from './view-files.js';
