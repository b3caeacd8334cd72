import { copyFileSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { SqliteDatabase } from './sqlite-database.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-sqlite-'));
afterAll(() => rmSync(folder, { recursive: true }));

const withTable = (path: string): SqliteDatabase => {
  const database = new SqliteDatabase(path);
  database.exec('PRAGMA journal_mode = WAL; CREATE TABLE t (n BIGINT UNIQUE, bytes BLOB)');
  return database;
};
const failureOf = (call: () => unknown): unknown => {
  try {
    call();
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
  return 'none';
};

test('empty bytes stay bytes, and no integer is rounded', () => {
  const database = withTable(':memory:');
  const insert = database.prepare('INSERT INTO t VALUES (?, ?)');
  expect(insert.run(2 ** 53 - 1, new Uint8Array(0)).changes).toBe(1);
  insert.run(2n ** 53n + 1n, Buffer.from('abc').subarray(1));
  expect(database.prepare('SELECT n, typeof(n) AS type, bytes FROM t ORDER BY n').all()).toEqual([
    { n: 2 ** 53 - 1, type: 'integer', bytes: Buffer.alloc(0) },
    { n: 2n ** 53n + 1n, type: 'integer', bytes: Buffer.from('bc') },
  ]);
  database.close();
});

test('a transaction that fails leaves nothing, and its error has the name of the result code', () => {
  const database = withTable(':memory:');
  const insert = database.prepare('INSERT INTO t (n) VALUES (?)');
  expect(failureOf(() => database.inTransaction(() => [1, 1].map((n) => insert.run(n))))).toBe('SQLITE_CONSTRAINT');
  database.inTransaction(() => insert.run(2));
  expect(database.prepare('SELECT n FROM t').all()).toEqual([{ n: 2 }]);
  database.close();
});

test('a file that must exist is not created, and neither is a folder', () => {
  const path = join(folder, 'missing');
  expect(failureOf(() => new SqliteDatabase(path, { fileMustExist: true }))).toBe('SQLITE_CANTOPEN');
  expect(failureOf(() => new SqliteDatabase(join(path, 'file')))).toBe('SQLITE_CANTOPEN');
  expect(existsSync(path)).toBe(false);
});

test('closing releases the lock and leaves all rows in the file, although a statement is still referenced', () => {
  const [path, copy] = [join(folder, 'first'), join(folder, 'copy')];
  const [first, second] = [withTable(path), new SqliteDatabase(path)];
  const insert = first.prepare('INSERT INTO t (n) VALUES (?)');
  insert.run(1);
  first.exec('BEGIN IMMEDIATE');
  expect(failureOf(() => second.exec('BEGIN IMMEDIATE'))).toBe('SQLITE_BUSY');
  first.close();
  second.exec('BEGIN IMMEDIATE');
  second.close();
  copyFileSync(path, copy);
  const copied = new SqliteDatabase(copy);
  expect(copied.prepare('SELECT n FROM t').all()).toEqual([{ n: 1 }]);
  copied.close();
  expect(() => insert.run(2)).toThrow();
});

test.each(['fullfsync', 'checkpoint_fullfsync'])('every connection has %s, which macOS needs', (name) => {
  const database = new SqliteDatabase(':memory:');
  expect(database.pragma(name)).toEqual([{ [name]: 1 }]);
  database.close();
});
