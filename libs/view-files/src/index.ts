export { ViewFiles } from './view-files.js';
