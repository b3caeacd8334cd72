import type { MigrationInterface, QueryRunner } from 'typeorm';

/** The migration is handwritten for both databases. Archive keys are indexed only by their digest (see keyDigest). */
export class Initial1798000000000 implements MigrationInterface {
  readonly name = 'Initial1798000000000';

  async up(runner: QueryRunner): Promise<void> {
    const postgres = runner.dataSource.options.type === 'postgres';
    // Both databases order names by their bytes, not by the server's locale.
    const [name, int, bigint, bytes, flag] = postgres
      ? ['TEXT COLLATE "C"', 'INTEGER', 'BIGINT', 'BYTEA', 'BOOLEAN']
      : ['TEXT', 'INTEGER', 'INTEGER', 'BLOB', 'INTEGER'];
    // Without STRICT, SQLite would accept text in a number column.
    const strict = postgres ? '' : 'STRICT';
    await runner.query(`CREATE TABLE IF NOT EXISTS tideline_snapshots (
      view ${name} NOT NULL,
      partition ${int} NOT NULL,
      slot ${int} NOT NULL,
      host ${name} NOT NULL,
      "offset" ${bigint} NOT NULL,
      term ${bigint} NOT NULL,
      log_time ${bigint} NOT NULL,
      digest TEXT NOT NULL,
      bytes ${bigint} NOT NULL,
      path TEXT NOT NULL,
      created_at ${bigint} NOT NULL,
      verified ${flag} NOT NULL,
      slot_table ${bytes} NOT NULL,
      archived_until ${bigint},
      archive_incomplete ${flag} NOT NULL,
      PRIMARY KEY (view, partition, slot, host, "offset")
    ) ${strict}`);
    // The primary key follows the write order, so the rows of a transaction are adjacent whatever their keys.
    await runner.query(`CREATE TABLE IF NOT EXISTS tideline_archive (
      view ${name} NOT NULL,
      key_digest ${bytes} NOT NULL,
      "offset" ${bigint} NOT NULL,
      partition ${int} NOT NULL,
      key ${bytes} NOT NULL,
      value ${bytes} NOT NULL,
      content_type TEXT,
      log_time ${bigint} NOT NULL,
      expires_at ${bigint} NOT NULL,
      archived_at ${bigint} NOT NULL,
      evicted INTEGER NOT NULL,
      PRIMARY KEY (view, partition, "offset", key_digest)
    ) ${strict}`);
    // This index has the order in which the archive is read.
    await runner.query(`CREATE INDEX IF NOT EXISTS tideline_archive_by_expiry
      ON tideline_archive (view, expires_at, partition, "offset", key_digest)`);
    // Eight bytes of a digest are selective enough, and many of them fit on a page.
    await runner.query(`CREATE INDEX IF NOT EXISTS tideline_archive_by_key
      ON tideline_archive (substr(key_digest, 1, 8))`);
  }

  async down(runner: QueryRunner): Promise<void> {
    await runner.query('DROP TABLE tideline_archive');
    await runner.query('DROP TABLE tideline_snapshots');
  }
}
