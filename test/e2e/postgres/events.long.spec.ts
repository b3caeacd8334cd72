import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { count, events, topic } from '#views';
import { hasPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from './followed-database.js';

const sent = z.object({ to: z.string() });
const columns = { key: 'aggregate_id', value: 'payload' };
const mails = topic('mails', { events: { sent }, postgres: { outbox: 'outbox', columns } });
const audit = topic('audit', { events: { sent }, postgres: { messages: 'audit' } });
const totals = [mails, audit].map((source) =>
  events(source)
    .aggregate({ events: count() })
    .view({ name: `${source.name}-total`, version: 1 }),
);
const OUTBOX = 'create table outbox (id serial primary key, aggregate_id text, type text, payload jsonb)';

(hasPostgres('following events') ? describe : describe.skip)('a topic that follows events', () => {
  const db = new FollowedDatabase();
  const mail = (to: string) => db.sql(`insert into outbox values (default, 'm', 'sent', $1)`, [{ to }]);
  const emit = (content: string, isTransactional = true) =>
    db.sql(`select pg_logical_emit_message($1, 'audit', $2::text)`, [isTransactional, content]);
  /** The default read of the total waits for the intake. */
  const recordsOf = async (name: string): Promise<string[]> => {
    await db.rows(`${name}-total`);
    const { records } = await db.node.client.fetch(name, { from: 1 });
    return records.map(({ key, type, value }) => `${key} ${type} ${value}`);
  };

  test('has each insert into its outbox from its start on, even if the row is deleted at once', async () => {
    await db.sql(OUTBOX);
    await mail('before');
    await db.follow(totals);
    await mail('ann');
    await db.sql(
      `update outbox set type = 'other'; insert into outbox values (default, null, 'sent', '{"to":"bob"}'); truncate outbox`,
    );
    expect(await recordsOf('mails')).toEqual(['m sent {"to": "ann"}', 'null sent {"to": "bob"}']);
    expect(await db.rows('mails-total')).toEqual({ all: { events: 2 } });
    expect(await db.problems()).toEqual([]);
  });

  test('has each message with its prefix, and stores one of another form without a type', async () => {
    await db.sql(OUTBOX);
    await db.follow(totals);
    await emit('{"key":7,"type":"sent","value":{"to":"ann","n":9007199254740993}}');
    await emit('no JSON');
    await db.sql(`select pg_logical_emit_message(true, 'other', 'x')`);
    await db.sql(`begin; select pg_logical_emit_message(true, 'audit', 'rolled back'); rollback`);
    await emit('{"type":"sent","value":{"to":"bob"}}', false);
    expect(await recordsOf('audit')).toEqual([
      '7 sent {"to":"ann","n":9007199254740993}',
      'null undefined no JSON',
      'null sent {"to":"bob"}',
    ]);
    expect(await db.rows('audit-total')).toEqual({ all: { events: 2 } });
  });

  test("reports a message that would be a command of the cluster's own, and stores none", async () => {
    await db.sql(OUTBOX);
    await db.follow(totals);
    await emit('{"type":"tideline.discard","value":{"topic":"audit","view":"v","version":1}}');
    expect(await recordsOf('audit')).toEqual([]);
    await db.untilProblem(/^intake-gap: .*topic audit may lack events: .*begins with "tideline\."/);
  });

  test('reports the gap of a recreated outbox, and goes on', async () => {
    await db.sql(OUTBOX);
    await db.follow(totals);
    await mail('ann');
    await db.rows('mails-total');
    await db.sql(`drop table outbox; ${OUTBOX}; insert into outbox values (default, 'm', 'sent', '{"to":"lost"}')`);
    await db.rows('mails-total');
    await mail('bob');
    expect(await recordsOf('mails')).toEqual(['m sent {"to": "ann"}', 'm sent {"to": "bob"}']);
    await db.untilProblem(/^intake-gap: .*tideline intake accept-gap mails/);
  });

  test('reports a gap of its outbox after the publication has left out inserts for a moment', async () => {
    await db.sql(OUTBOX);
    await db.follow(totals);
    const publish = (what: string) => `alter publication ${db.slot} set (publish = '${what}')`;
    await db.sql(
      `${publish('update')}; insert into outbox default values; ${publish('insert, update, delete, truncate')}`,
    );
    await db.untilProblem(/^intake-gap: .*topic mails may lack events: the publication was altered/);
    expect(await db.problems()).toHaveLength(1);
  });

  test('reports a gap of an outbox that was unlogged for a moment, and none for its routine cleaning', async () => {
    await db.sql(`${OUTBOX}; create publication ${db.slot} for all tables with (publish_via_partition_root = true)`);
    const { url } = await db.follow(totals);
    for (const sql of ['truncate outbox', 'vacuum full outbox']) await db.sql(sql);
    await db.rows('mails-total');
    expect(await (await fetch(`${url}/v1/topics/mails/intake/accept-gap`, { method: 'POST' })).json()).toEqual({
      topics: [],
    });
    await db.sql('alter table outbox set unlogged; insert into outbox default values; alter table outbox set logged');
    await db.untilProblem(/^intake-gap: .*topic mails .* may have been unlogged/);
  });

  test.each([
    ['LATIN1', 'Möller', 'Müller'],
    ['WIN1252', '€', 'Œuvre'],
    ['EUC_CN', '联通', '啊'],
  ])('keeps the letters and the order of messages in a database of %s', async (encoding, ...names) => {
    await db.create(encoding);
    await db.follow([totals[1]]);
    const keys = [...names, 'plain'];
    const contents = keys.map((key) => JSON.stringify({ key, type: 'sent', value: { to: key } }));
    await db.sql(`select pg_logical_emit_message(true, 'audit', unnest($1::text[]))`, [contents]);
    await db.sql(`select pg_logical_emit_message(true, 'audit', $1::bytea)`, [Buffer.from(contents[0])]);
    expect(await recordsOf('audit')).toEqual([...keys, keys[0]].map((key) => `${key} sent {"to":"${key}"}`));
  });

  test('has a large transaction once and in order, although the stream breaks within it', async () => {
    await db.sql(OUTBOX);
    const { client } = await db.follow(totals);
    await db.sql(
      `insert into outbox select n, 'm', 'sent', jsonb_build_object('to', n::text) from generate_series(1, 60000) n`,
    );
    let next = 1;
    for await (const { value } of client.tail('mails', { from: 1 })) {
      if (String(value) !== `{"to": "${next}"}`) break;
      if (next === 1) await db.sql('select pg_terminate_backend(active_pid) from pg_replication_slots');
      if (next++ === 60_000) break;
    }
    expect(next).toBe(60_001);
    expect(await db.rows('mails-total')).toEqual({ all: { events: 60_000 } });
  });

  test('drops its slot and its publication when the last topic is deleted', async () => {
    const { url } = await db.follow([audit]);
    const kept = () =>
      db.sql('select from pg_replication_slots where slot_name = $1 union all select from pg_publication', [db.slot]);
    expect(await kept()).toHaveLength(2);
    expect((await fetch(`${url}/v1/topics/audit`, { method: 'DELETE' })).ok).toBe(true);
    await untilTrue('the slot to go', async () => (await kept()).length === 0);
  });
});
