export * from './transaction-samples.js';
