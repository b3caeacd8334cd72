export { OID, toJsonOf } from './column-json.js';
export { warningsOfField } from './field-checks.js';
export { PostgresConnection, labelOf } from './connection.js';
export { outletProblemsOf } from './outlet-checks.js';
export { postgresSinkOf } from './outlet-sink.js';
export { checkDatabase, type DatabaseFinding, type DatabaseReport } from './database-check.js';
export { postgresSourceOf } from './postgres-source.js';
export { serverProblemsOf, type ServerProblem } from './server-checks.js';
export { tableShapesOf, textOfProblem, type DatabaseProblem } from './table-shapes.js';
