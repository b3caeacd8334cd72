import { join } from 'node:path';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { topic } from '#views';
import type { ClusterStatus } from '#wire';
import { startTestNode, type TestNodeOptions } from '../../../apps/package/src/testing.js';
import { hasPostgres, startPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from './followed-database.js';

const films = topic('films', { value: z.object({ title: z.string() }), postgres: { table: 'films' } });
const FILMS = `create table films (id int primary key, title text not null); insert into films values (1, 'Up')`;
const ROWS = { 1: { title: 'Up' } };

describe('a node without --postgres, whose topics are declared to follow PostgreSQL', () => {
  afterEach(() => void jest.restoreAllMocks());
  const actors = topic('actors', { value: z.object({}), postgres: { table: 'actors' } });

  /** Checks that the node takes a write and reports no problem with the topic, and returns its log lines about PostgreSQL. */
  const linesOf = async (options: TestNodeOptions['options'] = {}): Promise<string[]> => {
    const write = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
    const node = await startTestNode({ views: [films, actors], options });
    try {
      await node.client.view('films').set('1', ROWS[1]);
      const { problems } = (await (await fetch(`${node.url}/v1/cluster`)).json()) as ClusterStatus;
      expect(JSON.stringify(problems)).not.toMatch(/films|postgres/i);
    } finally {
      await node.stop();
    }
    return write.mock.calls.map(([line]) => String(line)).filter((line) => line.includes('PostgreSQL'));
  };

  test('logs one warning for all of them', async () => {
    expect(await linesOf({ 'log-level': 'warn' })).toEqual([
      expect.stringMatching(/has no --postgres.*: (films, actors|actors, films)\./),
    ]);
  });

  test('logs nothing as a test node', async () => {
    expect(await linesOf()).toEqual([]);
  });
});

(hasPostgres('test nodes') ? describe : describe.skip)('a test node that follows PostgreSQL', () => {
  const db = new FollowedDatabase();
  const kept = async (): Promise<unknown[]> => {
    const rows = await db.sql(`
      select case when temporary then 'copy' else 'slot' end kind from pg_replication_slots where database = current_database()
      union all select 'publication' from pg_publication order by kind`);
    return rows.map(({ kind }) => kind);
  };
  /** PostgreSQL finishes no new slot while this transaction is open. */
  const openTransaction = async () => (await db.connect()).query('begin; select pg_current_xact_id()');

  test('leaves nothing behind, even if it stops at once, so that the next node works', async () => {
    await db.sql(FILMS);
    await (await db.follow([films])).stop();
    expect(await kept()).toEqual([]);
    await db.follow([films]);
    expect(await db.rows('films')).toEqual(ROWS);
    await db.node.stop();
    expect(await kept()).toEqual([]);
  });

  test('leaves nothing behind if it stops while its slot is being created', async () => {
    await db.sql(FILMS);
    await openTransaction();
    await db.follow([films]);
    await db.untilProblem(/the new slot waits/);
    await db.node.stop();
    expect(await kept()).toEqual([]);
  });

  test('leaves nothing behind if it stops during a copy', async () => {
    await db.follow([films]);
    await db.untilProblem(/films/);
    await openTransaction();
    await db.sql(FILMS);
    await untilTrue('the copy has begun', async () => (await kept()).includes('copy'));
    await db.node.stop();
    expect(await kept()).toEqual([]);
  });

  test('does not drop the slot of a node that runs', async () => {
    await db.sql(FILMS);
    const first = await db.follow([films]);
    await (await db.follow([films])).stop();
    db.node = first;
    expect(await db.rows('films')).toEqual(ROWS);
    expect(await kept()).toEqual(expect.arrayContaining(['publication', 'slot']));
  });

  test('keeps its slot if its data stay, and another node does not drop that unused slot', async () => {
    await db.sql(FILMS);
    await (await db.follow([films], { 'data-dir': join(db.server.folder, 'node') })).stop();
    await db.follow([films]);
    await db.untilProblem(/is not of this cluster/);
    await db.node.stop();
    expect(await kept()).toEqual(expect.arrayContaining(['publication', 'slot']));
  });

  test('stops when the server is gone', async () => {
    const server = await startPostgres();
    await db.follow([films], { postgres: server.url }).finally(() => server.stop());
    await expect(db.node.stop()).resolves.toBeUndefined();
  });

  test('stops when the server answers no new connection', async () => {
    await db.sql(FILMS);
    await db.follow([films]);
    const { child } = db.server.process;
    child.kill('SIGSTOP');
    await expect(db.node.stop().finally(() => child.kill('SIGCONT'))).resolves.toBeUndefined();
  });
});
