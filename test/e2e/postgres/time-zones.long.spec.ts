import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { z } from 'zod';
import { declareDatabase } from '#postgres';
import { isDeclaredTopic, topic } from '#views';
import { projectFolder } from '../../processes/postgres/bank.js';
import { hasPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from './followed-database.js';
import { exportsOf } from './printed-files.js';

const NEW_YORK = 'America/New_York';
/** These have changed their clocks by an hour, by half an hour, at midnight and by a whole day, and one has an offset of 45 minutes. */
const ZONES = [NEW_YORK, 'Europe/Berlin', 'Australia/Lord_Howe', 'America/Sao_Paulo', 'Pacific/Apia', 'Asia/Kathmandu'];
const ZONED = { timeZone: NEW_YORK } as const;
const value = z.object({ at: z.string().nullable() });
/** Random text does not compress, so PostgreSQL stores it outside of its row. */
const LARGE = `(select string_agg(md5(n::text), '') from generate_series(1, 600) n)`;

/** Every half hour of the days on which the zones changed their clocks in 2011, when Samoa skipped a day. */
const AROUND_CHANGES = `
  select distinct generate_series(day - interval '2 hours', day + interval '26 hours', '30 min') from unnest($1::text[]) zone,
    generate_series(timestamp '2011-01-01', '2011-12-31', '1 day') day
  where (day + interval '1 day') at time zone zone - day at time zone zone <> interval '24 hours'`;

/** Prints what the driver, and so TypeORM, reads in a process of each zone. */
const DRIVER = `
  const [url, ...zones] = process.argv.slice(1);
  const client = new (require('pg').Client)(url);
  client.connect().then(async () => {
    const times = [];
    for (process.env.TZ of zones) times.push((await client.query('select at from times order by id')).rows.map(({ at }) => +at));
    console.log(JSON.stringify(times));
    await client.end();
  });`;

(hasPostgres('the zones of timestamp columns') ? describe : describe.skip)('postgres.timeZone', () => {
  const db = new FollowedDatabase();

  test('gives the moments that the driver reads and that AT TIME ZONE gives, and each row its own key', async () => {
    const dates = fc.date({ min: new Date('1971-01-01'), max: new Date('2023-01-01'), noInvalidDate: true });
    const drawn = (await fc.sample(fc.tuple(dates, fc.nat(999)), { numRuns: 200 })).map(([date, micros]) =>
      date.toISOString().replace('Z', String(micros).padStart(3, '0')),
    );
    await db.sql('create table times (at timestamp primary key, id serial)');
    await db.sql(`insert into times ${AROUND_CHANGES}`, [ZONES]);
    const row = z.object({ id: z.int(), at: z.string() });
    const postgres = { table: 'times', keys: 'fields' } as const;
    await db.follow(ZONES.map((timeZone, i) => topic(`t${i}`, { value: row, postgres: { ...postgres, timeZone } })));
    for (const i of ZONES.keys()) await db.rows(`t${i}`);
    await db.sql('insert into times select unnest($1::timestamp[]) on conflict do nothing', [drawn]);

    const { stdout } = await promisify(execFile)(process.execPath, ['-e', DRIVER, db.url, ...ZONES]);
    for (const [i, zone] of ZONES.entries()) {
      const entries: [string, z.infer<typeof row>][] = [];
      for await (const { key, value } of db.node.client.view<z.infer<typeof row>>(`t${i}`).entries())
        entries.push([key, value]);
      expect(entries.filter(([key, { at }]) => key !== at)).toEqual([]);
      const texts = entries.toSorted(([, one], [, other]) => one.id - other.id).map(([key]) => key);
      expect(texts.map((text) => Date.parse(text))).toEqual(JSON.parse(stdout)[i]);
      // Of a time that the clocks show twice, PostgreSQL takes the later moment.
      const differences = await db.sql(
        `select at::text, ours::text from (select at, row_number() over (order by id) n from times) theirs
         join unnest($1::timestamptz[]) with ordinality given(ours, n) using (n)
         where ours <> at at time zone $2 and not (ours < at at time zone $2 and ours at time zone $2 = at)`,
        [texts, zone],
      );
      expect(differences).toEqual([]);
    }
  });

  test('converts the same in a table snapshot, in the stream and in a row that the node looks up', async () => {
    const cases = [
      ['2026-01-04 10:00:00.000001', '2026-01-04T15:00:00.000001Z'],
      ['2026-11-01 01:30', '2026-11-01T05:30:00.000000Z'],
      ['2026-03-08 02:30', '2026-03-08T07:30:00.0000000Z'],
      ['2026-03-08 03:30', '2026-03-08T07:30:00.000000Z'],
      ['0001-01-01 00:00', '0001-01-01T04:56:02.000000Z'],
      ['9999-12-31 23:59:59', '9999-12-31T23:59:59.000000-05:00'],
      ['10000-01-01 00:00', '10000-01-01 00:00:00'],
      ['0044-03-15 12:00 BC', '0044-03-15 12:00:00 BC'],
      ['-infinity', '-infinity'],
    ];
    const insert = (id: number, isIn: boolean): string =>
      `insert into rows values (${id}, ${isIn}, ${LARGE}, '2026-07-01 10:00', array[${cases.map(([text]) => `'${text}'`)}, null]::stamp[], '2026-07-01 10:00Z');`;
    await db.sql(`create domain stamp as timestamp;
      create table rows (id int primary key, is_in bool, body text, at stamp, times stamp[], zoned timestamptz); ${insert(1, true)} ${insert(3, false)}`);
    const row = value.extend({ isIn: z.boolean(), body: z.string(), times: z.array(z.unknown()), zoned: z.string() });
    await db.follow([topic('rows', { value: row, postgres: { table: 'rows', where: ({ isIn }) => isIn, ...ZONED } })]);
    await db.rows('rows');
    await db.sql(`${insert(2, true)} update rows set is_in = true where id = 3`);
    const times = [...cases.map(([, text]) => text), null];
    const expected = { at: '2026-07-01T14:00:00.000000Z', times, zoned: '2026-07-01T10:00:00.000000Z' };
    expect(await db.rows('rows')).toMatchObject({ 1: expected, 2: expected, 3: expected });
    expect(db.copies).toBe(1);
  });

  test('has the table read again when it changes, unless it only says UTC', async () => {
    await db.sql(`create table rows (at timestamp primary key); insert into rows values ('2026-01-04 10:00')`);
    const dataDir = projectFolder();
    const outcomes: unknown[] = [];
    for (const timeZone of [undefined, 'UTC', NEW_YORK, 'Asia/Tokyo', undefined]) {
      const rows = topic('rows', { value, postgres: { table: 'rows', keys: 'fields', timeZone } });
      await db.follow([rows], { 'data-dir': dataDir });
      outcomes.push([await db.rows('rows'), db.copies]);
      await db.node.stop();
    }
    const rowsAt = (hour: string, at = `2026-01-04T${hour}:00:00.000000Z`): object => ({ [at]: { at } });
    expect(outcomes).toEqual(['10', '10', '15', '01', '10'].map((hour, i) => [rowsAt(hour), Math.max(i, 1)]));
  });

  test("gives a table of into the zone's local times", async () => {
    const cases = [
      ['2026-01-04T15:00:00.000001Z', '2026-01-04 10:00:00.000001'],
      ['2026-07-04T15:00:00+02:00', '2026-07-04 09:00:00'],
      ['2026-07-04 15:00:00+00', '2026-07-04 11:00:00'],
      [Date.UTC(2026, 10, 1, 6, 30), '2026-11-01 01:30:00'],
      ['2026-07-04T15:00:00', '2026-07-04 15:00:00'],
      ['9999-12-31T23:59:59.000000-05:00', '9999-12-31 23:59:59'],
      ['+010000-01-02T00:00:00.000Z', '10000-01-01 19:00:00'],
      ['0001-01-01T00:00:00Z', '0001-12-31 19:03:58 BC'],
      ['infinity', 'infinity'],
      [null, null],
    ];
    await db.sql('create table rows (key text primary key, at timestamp, times timestamp[], zoned timestamptz)');
    const at = z.coerce.date().default(new Date('2026-01-04T15:00Z'));
    const row = z.object({ at, times: z.array(z.unknown()), zoned: z.string() });
    const { client } = await db.follow([topic('rows', { value: row, postgres: { into: 'rows', ...ZONED } })]);
    await client.set('rows', 'a', JSON.stringify({ times: cases.map(([json]) => json), zoned: '2026-01-04T15:00Z' }));
    await untilTrue('the row', async () => (await db.sql('table rows')).length > 0);
    expect(await db.sql('select at::text, times::text[], zoned::text from rows')).toEqual([
      { at: '2026-01-04 10:00:00', times: cases.map(([, text]) => text), zoned: '2026-01-04 15:00:00+00' },
    ]);
  });

  test('is asked for by the dry run if the process, the database or a role that writes is not in UTC', async () => {
    await db.sql(`create table rows (id int primary key, at timestamp not null, unused timestamp, zoned timestamptz not null);
      create table results (key text primary key, at timestamp); create role shop login; create role analyst login;
      grant insert on rows to shop; alter role analyst set timezone = 'Asia/Dubai'`);
    const rows = topic('rows', { value: value.extend({ zoned: z.string() }), postgres: { table: 'rows' } });
    const results = topic('results', { value, postgres: { into: 'results' } });
    const zonesFound = async (processZone?: string): Promise<string[]> =>
      (await db.dryRun([rows, results], db.url, processZone)).map((line) => /, but (.*?)\. /.exec(line)![1]);
    const twice = (text: string): string[] => [text, text];
    expect(await zonesFound('Etc/UTC')).toEqual([]);
    expect(await db.dryRun([rows], db.url, NEW_YORK)).toEqual([
      "warning: column at has the type timestamp, which Tideline takes as UTC, but this process is in America/New_York. Say in which zone your application writes: add timeZone: 'America/New_York' to the topic's postgres if it uses TypeORM or pg in that zone, or timeZone: 'UTC' if it uses Prisma. A column of the type timestamptz needs no zone",
    ]);
    await db.sql(`alter role shop set timezone = 'Asia/Tokyo'`);
    expect(await zonesFound()).toEqual(twice('the role shop is in Asia/Tokyo'));
    await db.sql(`alter role shop in database ${db.slot} set timezone = 'UTC'; alter database ${db.slot} set timezone = 'CET';
      alter role postgres in database ${db.slot} set timezone = 'UTC'`);
    expect(await zonesFound()).toEqual(twice('the database is in CET'));
    expect(await db.dryRun([topic('rows', { value, postgres: { table: 'rows', timeZone: 'UTC' } })])).toEqual([]);
  });

  test('is asked for or printed by declare, whose joins find their rows', async () => {
    await db.sql(`create table slots (at timestamp primary key, n serial); create table days (day date primary key);
      create table visits (id int primary key, slot timestamp references slots, day timestamp references days);
      insert into slots values ('2026-03-08 02:30'), ('2026-03-08 03:30'), ('2026-11-01 01:30'), ('9999-12-31 23:59:59');
      insert into visits select n, at from slots; alter database ${db.slot} set timezone = '${NEW_YORK}'`);
    const choice = { url: db.url, publication: db.slot, names: [] };
    const asked = await declareDatabase(choice);
    expect(asked.notes).toEqual([
      expect.stringMatching(/no join follows the foreign key \(day\).* a date with a timestamp/),
      expect.stringMatching(/columns slots.at, visits.slot, visits.day .* 'UTC' .* --timezone America\/New_York/),
    ]);
    expect(asked.source).toMatch(/\/\/ The column at .*timeZone: 'America\/New_York'.*\n  postgres: \{ table: 'slots'/);

    const views = `import { table } from 'tideline/views'; import * as t from './tables.js'; export * from './tables.js';
      export const joined = table(t.visits).join(table(t.slots), t.visitsTo.slots, (_, { n }) => n).view({ name: 'joined', version: 1 });`;
    const { source: tables } = await declareDatabase({ ...choice, ...ZONED });
    const exported = await exportsOf(projectFolder(), { tables, views });
    expect(await db.dryRun([exported['slots'], exported['visits']].filter(isDeclaredTopic))).toEqual([]);
    await db.follow([exported['joined']]);
    expect(await db.rows('joined')).toEqual({ 1: 1, 2: 2, 3: 3, 4: 4 });
    expect(await db.rows('slots')).toHaveProperty(['2026-11-01T05:30:00.000000Z']);

    const inUtc = topic('visits', {
      value: z.object({ slot: z.string().nullable() }),
      postgres: { table: 'visits', timeZone: 'UTC' },
    });
    expect(await db.dryRun([exported['slots'], inUtc].filter(isDeclaredTopic))).toEqual([
      expect.stringContaining('Give both topics the same postgres.timeZone'),
    ]);
  });
});
