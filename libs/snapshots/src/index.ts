export * from './predecessors.js';
export * from './hosted-views.js';
export * from './snapshot-check.js';
export * from './snapshot-folders.js';
export * from './snapshot-note.js';
