export * from './administration.js';
export * from './connection.js';
export * from './data.js';
export * from './groups.js';
export * from './topics.js';
export * from './transactions.js';
