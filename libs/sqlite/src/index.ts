export { SqliteDatabase, type SqliteOptions, type SqliteStatement } from './sqlite-database.js';
