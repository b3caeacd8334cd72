import { expect, test } from '@jest/globals';
import { FileTypes, columnOptions } from './file-types.js';
import { RecordReader } from './record-reader.js';
import { RECORD_TABLE_HEAD } from './record-table.js';
import { RowReader } from './row-reader.js';
import type { TimeOptions } from './row-times.js';
import { importZoneOf } from './time-zone.js';

interface Given extends Partial<Pick<TimeOptions, 'field' | 'unit'>> {
  readonly zone?: string;
  readonly columns?: string[];
}

const AT = '2026-03-14T21:30:05.000Z';
const AT_MS = Date.parse(AT);
const NOW_MS = Date.parse('2026-12-01T00:00Z');

/** Reads a text twice, as `import` does. */
const imported = (text: string, { field = 'at', unit, zone, columns = [] }: Given = {}) => {
  const types = new FileTypes(columnOptions(columns));
  const time = { field, unit, zone: zone === undefined ? undefined : importZoneOf(zone), nowMs: NOW_MS };
  const options = { shape: null, types, time };
  const read = () => {
    const [rows, records] = [new RowReader(null, options), new RecordReader(options)];
    return [...rows.push(text), ...rows.end()].map((row) => records.recordOf(row));
  };
  read();
  types.settle();
  return { times: read().map(({ timestamp }) => new Date(timestamp!).toISOString()), notes: types.notes() };
};
const table = (...cells: (string | number)[]): string => `id;at\n${cells.map((cell) => `a;${cell}\n`).join('')}`;
const exported = (value: unknown): string =>
  JSON.stringify({ partition: 0, offset: 1, timestamp: 5, logTime: AT_MS, value });

test.each<[string, string, Given?]>([
  ['ms in JSON', `{"at":${AT_MS}}`],
  ['ms in a text', `[{"At":" ${AT_MS}"}]`],
  ["ms with pandas' decimal", table(`${AT_MS}.0`)],
  ['seconds', table(AT_MS / 1000), { unit: 's' }],
  ['microseconds', `{"at":${AT_MS}999}`, { unit: 'us' }],
  ['nanoseconds', table(`${AT_MS}999999`), { unit: 'ns' }],
  ['a nested member', `{"meta":{"at":"${AT}"}}`, { field: 'meta.at' }],
  ['an offset', table('2026-03-15T03:00:05+05:30'), { zone: 'Europe/Berlin' }],
  ["Postgres's text", table('2026-03-14 22:30:05.000123+01')],
  ["BigQuery's text", table('2026-03-14 21:30:05 UTC')],
  ["Ruby's text", table('2026-03-14 16:30:05 -0500')],
  ["MongoDB's date", `{"at":{"$date":{"$numberLong":"${AT_MS}"}}}`],
  ['a time without a zone', `{"at":"2026-03-14T21:30:05"}`, { zone: 'UTC' }],
  ["an American spreadsheet's time", table('3/14/2026 5:30:05 PM'), { zone: 'America/New_York' }],
  ["a German spreadsheet's time", table('14.03.2026 22:30:05,000'), { zone: 'Europe/Berlin' }],
  ["pandas' frame", `{"id":{"0":"a"},"at":{"0":${AT_MS}}}`],
  ["an exported record's value", exported({ timestamp: AT }), { field: 'timestamp' }],
  ['an exported record', exported('text'), { field: 'logTime' }],
  ['an exported table', `${RECORD_TABLE_HEAD.slice(1)}0,1,1999-01-01T00:00:00Z,k,,,"{""at"":${AT_MS}}",,,,\n`],
  ["kcat's payload", JSON.stringify({ topic: 't', partition: 0, offset: 0, ts: 5, payload: `{"at":"${AT}"}` })],
])('a timestamp is taken from %s', (...[, text, given]) => {
  expect(imported(text, given).times).toEqual([AT]);
});

test('fractions of seconds keep their last ms, and noon follows midnight', () => {
  expect(imported(table('1.001', '1,1'), { unit: 's' }).times.map(Date.parse)).toEqual([1001, 1100]);
  expect(imported(table('2026-03-14', '2026-03-14 12:05 AM', '2026-03-14 12:05 pm'), { zone: 'UTC' }).times).toEqual(
    ['00:00', '00:05', '12:05'].map((time) => `2026-03-14T${time}:00.000Z`),
  );
});

test('a later row shows whether dates begin with their day, which is reported', () => {
  const { times, notes } = imported(table('02/03/2026 9:00', '14/03/2026 9:00'), { zone: 'UTC' });
  expect(times[0]).toBe('2026-03-02T09:00:00.000Z');
  expect(notes).toEqual([expect.stringContaining('"02/03/2026 9:00" is read as 2026-03-02T09:00')]);
});

test('the order of the rows decides the hour that clocks repeat, which is reported', () => {
  const local = ['01:59', '02:40', '02:10', '02:50', '03:00'].map((time) => `2026-10-25 ${time}`);
  const { times, notes } = imported(table(...local), { zone: 'Europe/Berlin' });
  expect(times.map((time) => time.slice(11, 16))).toEqual(['23:59', '00:40', '01:10', '01:50', '02:00']);
  expect(notes).toEqual([expect.stringContaining('show twice')]);
});

test.each<[string, string, Given?]>([
  [table(AT_MS, AT_MS, AT_MS - 1), `"${AT_MS - 1}" is earlier than "${AT_MS}" in line 3; sort the file`],
  [`[{"at":${AT_MS}},{"at":${AT_MS - 1}}]`, 'which row 2 follows'],
  [table('2026-12-01T00:06Z'), 'is in the future'],
  [table(`${AT_MS}000`), 'is in the future; --timestamp-unit'],
  [table(AT_MS / 1000), 'would be in 1970 as ms; say --timestamp-unit'],
  [table('46095,8959'), 'would be in 1970 as ms'],
  [table('202603142130'), 'would be in 1976 as ms'],
  [table('1,77352E+12'), 'has lost its digits'],
  [table('1.77352E+12'), 'has lost its digits', { columns: ['at=number'] }],
  [table('1969-12-31T23:59Z'), 'is before 1970'],
  [table('2026-03-14 21:30'), 'has no zone; say --timezone'],
  [table('2026-03-14'), 'has no zone'],
  [table('2026-03-29 02:30'), 'does not exist in Europe/Berlin', { zone: 'Europe/Berlin' }],
  [table('01/02/2026 9:30'), 'may begin with its day or its month', { zone: 'UTC' }],
  [table('3/14/26 9:30'), 'is neither a time', { zone: 'UTC' }],
  [table('2026-02-30T00:00Z'), 'is neither a time'],
  [table('2026-03-14 13:00 PM'), 'is neither a time', { zone: 'UTC' }],
  [table(-1), 'is neither a time'],
  ['{"at":true}', 'is neither a time'],
  [table(AT, ''), '"at" is empty'],
  ['{"at":null}', '"at" is empty'],
  ['{"time":1,"id":2}', 'no member "at" for --timestamp; it has "time", "id"'],
  [`${exported({ timestamp: AT })}\n${exported(null)}`, 'no member "timestamp"', { field: 'timestamp' }],
  [table(AT), '--timezone Mars: UTC, or a name', { zone: 'Mars' }],
])('a doubtful time is refused with the reason (%#)', (...[text, reason, given]) => {
  expect(() => imported(text, given)).toThrow(reason);
});
