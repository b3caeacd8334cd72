import { expect, test } from '@jest/globals';
import { FileTypes, columnOptions } from './file-types.js';
import { RecordReader } from './record-reader.js';
import { RowReader } from './row-reader.js';

/** Reads a text twice, as `import` does. */
const imported = (text: string, given: { key?: string; columns?: string[]; infer?: boolean } = {}) => {
  const types = new FileTypes(columnOptions(given.columns ?? []), given.infer);
  const options = { shape: null, types, ...(given.key && { key: given.key }) };
  const read = () => {
    const [rows, records] = [new RowReader(null, options), new RecordReader(options)];
    return [...rows.push(text), ...rows.end()].map((row) => records.recordOf(row));
  };
  read();
  types.settle();
  const records = read();
  return { notes: types.notes(), keys: records.map(({ key }) => key), values: records.map(({ value }) => value) };
};

const PANDAS = ',id,zip,n,price,paid,big\n0,a,01234,1.0,1e-07,True,1234567890123456789\n1,b,98765,,1.50,False,2\n';
const R = '"","country","n","ok"\n"1","NA",1e+05,TRUE\n"2",NA,NA,NA\n';

test('cells stay strings without an option, and a note names the columns of numbers', () => {
  const { values, notes } = imported(PANDAS);
  expect(values[1]).toBe('{"1":"1","id":"b","zip":"98765","n":"","price":"1.50","paid":"False","big":"2"}');
  expect(notes).toEqual([
    'column 1 has no name, and is called "1"',
    expect.stringMatching(/^the numbers in "1", "n", "price" are stored as strings.*--infer/),
  ]);
});

test("types are inferred from pandas' CSV, and identifiers keep their digits", () => {
  const { values, notes } = imported(PANDAS, { infer: true });
  expect(values).toEqual([
    '{"1":0,"id":"a","zip":"01234","n":1,"price":1e-07,"paid":true,"big":"1234567890123456789"}',
    '{"1":1,"id":"b","zip":"98765","n":null,"price":1.50,"paid":false,"big":"2"}',
  ]);
  expect(notes).toContain('column "zip" keeps its strings, because line 2 has "01234"');
});

test("R's NA is null, and Namibia's is not", () => {
  expect(imported(R, { infer: true }).values).toEqual([
    '{"1":1,"country":"NA","n":1e+05,"ok":true}',
    '{"1":2,"country":null,"n":null,"ok":null}',
  ]);
  expect(imported('country,city\nNA,Windhoek\nDE,\n', { infer: true }).values).toEqual([
    '{"country":"NA","city":"Windhoek"}',
    '{"country":"DE","city":null}',
  ]);
});

test.each(['+4930123', '12E3', '1.234', '1,5', 'inf', 'true'])(
  'a cell %s keeps a column of numbers as strings',
  (cell) => {
    expect(imported(`id;n\na;7\nb;${cell}\n`, { infer: true }).values[0]).toBe('{"id":"a","n":"7"}');
  },
);

test('a stated type holds for its column, also against an inferred one', () => {
  const columns = ['n=number', 'ok=boolean', 'tags=json', 'code=string'];
  expect(imported('n,ok,tags,code\n.5,1,"[1, 2]",7\nNaN,,,\n', { columns, infer: true }).values).toEqual([
    '{"n":0.5,"ok":true,"tags":[1,2],"code":"7"}',
    '{"n":null,"ok":null,"tags":null,"code":""}',
  ]);
});

test.each([
  ['zip=number', 'line 2, column "zip": "01234" would lose its leading zero'],
  ['big=number', 'line 2, column "big": "1234567890123456789" is beyond 2^53'],
  ['id=boolean', 'line 2, column "id": "a" is not true'],
  ['paid=json', 'line 2, column "paid": "True" is not JSON'],
  ['cents=number', '--column names "cents", but there are "1", "id"'],
  ['n=int', 'NAME=TYPE'],
])('--column %s is refused with the cause', (column, message) => {
  expect(() => imported(PANDAS, { columns: [column] })).toThrow(message);
});

test('repeated names get numbers that no other column has', () => {
  expect(imported('a,a,a.1,a\nw,x,y,z\n').values).toEqual(['{"a":"w","a.2":"x","a.1":"y","a.3":"z"}']);
});

test('an empty cell is null under either option, unless its column is stated to be a string', () => {
  const table = 'id,copies,genre\na,2,\n';
  for (const given of [{ infer: true }, { columns: ['copies=number'] }])
    expect(imported(table, given).values).toEqual(['{"id":"a","copies":2,"genre":null}']);
  expect(imported(table, { columns: ['genre=string'] }).values).toEqual(['{"id":"a","copies":"2","genre":""}']);
});

test.each([
  '{"id":{"0":"a","1":"b"},"n":{"0":1234567890123456789,"1":null}}',
  '{"0":{"id":"a","n":1234567890123456789},"1":{"id":"b","n":null}}',
  '{"columns":["id","n"],"index":[0,1],"data":[["a",1234567890123456789],["b",null]]}',
])("a whole frame of pandas' to_json gives its rows with a key, and else one record and a note: %#", (frame) => {
  expect(imported(frame, { key: 'ID' })).toEqual({
    keys: ['a', 'b'],
    values: ['{"id":"a","n":1234567890123456789}', '{"id":"b","n":null}'],
    notes: [expect.stringContaining('with 2 rows')],
  });
  expect(imported(frame)).toMatchObject({ values: [frame], notes: [expect.stringContaining('--key COLUMN')] });
  expect(() => imported(frame, { key: 'name' })).toThrow('it has no member "name"');
});

test('a single nested object that has its key is one record', () => {
  const route = '{"from":{"id":"a"},"to":{"id":"b"}}';
  expect(imported(route)).toMatchObject({ values: [route], notes: [] });
  expect(imported(route, { key: 'to.id' })).toMatchObject({ keys: ['b'], values: [route] });
  expect(imported('{"_id":{"$oid":"a1"}}', { key: '_id' }).keys).toEqual(['a1']);
  expect(() => imported(route, { columns: ['n=number'] })).toThrow('no CSV table');
});

test('Extended JSON gives keys, and is unwrapped on request', () => {
  const rows = [
    '{"_id":{"$oid":"507d95d5719dbef170f15bf9"},"n":{"$numberLong":"5"},"raw":1234567890123456789,"text":"{\\"$oid\\":\\"a\\"}"}',
    '{"_id":{"$numberLong":"1234567890123456789"},"x":[{"$numberDouble":"NaN"},{"$numberDecimal":"1.10"},{"$numberDecimal":"0.12345678901234567"}]}',
    '{"_id":{"$binary":{"base64":"AAAAAAAAAAAAAAAAAAAABQ==","subType":"04"}},"at":[{"$date":"2026-01-01T01:02:03Z"},{"$date":{"$numberLong":"-1000"}}]}',
    '{"_id":{"$numberInt":"7"},"ts":{"$timestamp":{"t":1,"i":2}}}',
  ];
  const uuid = '00000000-0000-0000-0000-000000000005';
  expect(imported(rows.join('\n'), { key: '_id' })).toEqual({
    keys: ['507d95d5719dbef170f15bf9', '1234567890123456789', uuid, '7'],
    values: rows,
    notes: [expect.stringContaining('--infer')],
  });
  expect(imported(rows.join('\n'), { key: '_id', infer: true }).values).toEqual([
    '{"_id":"507d95d5719dbef170f15bf9","n":5,"raw":1234567890123456789,"text":"{\\"$oid\\":\\"a\\"}"}',
    '{"_id":"1234567890123456789","x":[null,1.10,"0.12345678901234567"]}',
    `{"_id":"${uuid}","at":["2026-01-01T01:02:03Z","1969-12-31T23:59:59.000Z"]}`,
    '{"_id":7,"ts":{"$timestamp":{"t":1,"i":2}}}',
  ]);
});
