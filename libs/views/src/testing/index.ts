export { Partition, find, type Row } from './searched-partition.js';
