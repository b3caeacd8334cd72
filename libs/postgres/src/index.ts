export { PostgresConnection, labelOf } from './connection.js';
