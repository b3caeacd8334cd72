export type * from './cluster.js';
export type * from './groups.js';
export type * from './intakes.js';
export type * from './records.js';
export type * from './topics.js';
export type * from './transactions.js';
export type * from './users.js';
export type * from './views.js';
