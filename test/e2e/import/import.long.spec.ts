import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import request from 'supertest';
import { z } from 'zod';
import { GatewayServices } from '#apps/gateway';
import { TidelineClient, TidelineError, json, type TailRecord } from '#client';
import { topic as declare } from '#views';
import { ViewExportWriter } from '#wire';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { ImportBench } from './import-bench.js';

let gateway: TestGateway;
let client: TidelineClient;
let bench: ImportBench;
const topics = [
  'default',
  'large',
  'half',
  'broken',
  'log',
  'lines',
  'copy',
  'table',
  'gzip',
  'wide',
  'saved',
  'orders',
  'books',
];
const books = declare('books', { value: z.object({ title: z.string().min(1), copies: z.int().min(0) }) });

beforeAll(async () => {
  gateway = await startTestGateway({
    argv: ['--record-bytes-max', '1MiB'],
    topics: topics.map((name) => ({ name, ...(name === 'wide' && { partitions: 3 }) })),
  });
  gateway.app.get(GatewayServices).declared.byName = new Map([['books', books]]);
  client = await TidelineClient.connect({ addresses: [`127.0.0.1:${gateway.nativePort}`] });
  bench = new ImportBench(gateway);
});
afterAll(async () => {
  bench.close();
  await client.close();
  await gateway.stop();
});

const cli = (...args: string[]): Promise<string> => bench.cli(...args);
const file = (name: string, content?: string | Buffer): string => bench.file(name, content);

const recordsOf = async (topic: string, partition = 0): Promise<readonly TailRecord[]> => {
  const records: TailRecord[] = [];
  for (let from = 0; ;) {
    const page = await client.fetch(topic, { from, partition });
    records.push(...page.records);
    if (page.nextOffset > page.commitOffset) return records;
    from = page.nextOffset;
  }
};

describe('an import into a declared topic', () => {
  const rows = Array.from({ length: 9000 }, (_, i) => `b${i},Title,2`);
  const imported = (lines: readonly string[], ...args: string[]): Promise<string> =>
    cli('import', file('books.csv', ['id,title,copies', ...lines].join('\n')), '-t', 'books', '--infer', ...args);

  test('appends nothing if rows do not fit the schema, and names their lines', async () => {
    const printed = await imported(rows.with(1, 'b1,Title,-1').with(8999, 'last,,1'), '-k', 'id');
    expect(printed).toMatch(/line 3: topic books, key "b1", field copies: .*\n.*line 9001: .*field title: /);
    expect(printed).toMatch(/nothing was appended[^]*exit 2$/);
    expect(
      (
        await imported(
          rows.map((row) => `${row}.5`),
          '-k',
          'id',
        )
      ).match(/: line \d+/g),
    ).toHaveLength(10);
    expect(await recordsOf('books')).toHaveLength(0);
  });

  test('of values asks for --key', async () => {
    expect((await imported(rows)).match(/line \d.*/g)).toEqual([expect.stringMatching(/^line 2: .* no key.*--key/)]);
    expect(await recordsOf('books')).toHaveLength(0);
  });

  test('that is refused after its check is resumed with the corrected file', async () => {
    const validate = jest.spyOn(TidelineClient.prototype, 'validate').mockResolvedValueOnce(null);
    const printed = await imported(rows.with(6000, 'b6000,Title,-1'), '-k', 'id');
    validate.mockRestore();
    const [, position] = /once the record below fits its schema, --resume (\S+) .*\n.*key "b6000"/.exec(printed)!;
    expect(await imported(rows, '-k', 'id', '--resume', position)).toMatch(/exit 0$/);
    expect(await recordsOf('books')).toHaveLength(9000);
  });
});

describe('an import', () => {
  test('of a file larger than one request appends every record', async () => {
    const lines = Array.from({ length: 400 }, (_, id) => `{"id":${id},"text":"${'x'.repeat(50_000)}"}\n`);
    expect(await cli('import', file('large', lines.join('')), '-t', 'large', '-k', 'id')).toMatch(/^400 .*exit 0$/ms);
    const records = await recordsOf('large');
    expect(records.map(({ key }) => Number(key))).toEqual(lines.map((_, i) => i));
  });

  test('of a file with a record that is too large appends nothing and names its line', async () => {
    const lines = Array.from({ length: 3000 }, (_, i) => `{"text":"${(i === 2500 ? 'x' : '').repeat(1_100_000)}"}\n`);
    const printed = await cli('import', file('half', lines.join('')), '-t', 'half');
    expect(printed).toMatch(/line 2501: .* 1048576 \(--record-bytes-max\); nothing was appended[^]*exit 2$/);
    expect(await recordsOf('half')).toHaveLength(0);
  });

  test('that is interrupted prints a --resume position, which appends the rest once', async () => {
    const path = file('broken', Array.from({ length: 90 }, (_, i) => `${i}\n`).join(''));
    const args = ['import', path, '-t', 'wide', '--batch', '10'];
    const append = TidelineClient.prototype.append;
    let calls = 0;
    const failing = jest.spyOn(TidelineClient.prototype, 'append').mockImplementation(async function (
      this: TidelineClient,
      ...given
    ) {
      const ranges = await append.apply(this, given);
      // The answer to the fourth batch gets lost.
      if (++calls === 4) throw new TidelineError('timeout', 'no answer');
      return ranges;
    });
    const printed = await cli(...args);
    failing.mockRestore();
    expect(printed).toMatch(/the first 30 of 90 were appended; --resume \w+:30 appends the others[^]*exit 3$/);
    const [, position] = /--resume (\S+)/.exec(printed)!;
    expect(await cli(...args, '--resume', position)).toMatch(/exit 0$/);
    const partitions = await Promise.all([0, 1, 2].map((partition) => recordsOf('wide', partition)));
    const values = partitions.flat().map(({ value }) => Number(value));
    expect(values.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 90 }, (_, i) => i));
  });

  test('reads Windows-1252 and a table without a header, and guesses no other encoding', async () => {
    const western = file('western.csv', Buffer.from('7|\x84Gru\xdf\x93 5 \x80\r\n8|caf\xe9', 'latin1'));
    expect(await cli('import', western, '-t', 'saved')).toMatch(/--no-header.*--header.*exit 2$/s);
    expect(await cli('import', western, '-t', 'saved', '--no-header', '-k', '1')).toMatch(/Windows-1252.*exit 0$/s);
    const russian = file('russian.csv', Buffer.from('ID,2\n9,\xcc\xee\xf1\xea\xe2\xe0\n', 'latin1'));
    const args = ['import', russian, '-t', 'saved', '-k', 'id', '--header'];
    expect(await cli(...args)).toMatch(/line 2 is not UTF-8; --encoding.*exit 2$/s);
    expect(await cli(...args, '--encoding', 'windows-1251')).toMatch(/exit 0$/);
    const mixed = file('mixed.csv', Buffer.concat([Buffer.from('a,b\né,x\n'), Buffer.from('é,y\n', 'latin1')]));
    expect(await cli('import', mixed, '-t', 'saved')).toMatch(/line 3 is not UTF-8.*exit 2$/s);
    expect((await recordsOf('saved')).map(({ key, value }) => `${key} ${value}`)).toEqual([
      '7 {"1":"7","2":"„Gruß“ 5 €"}',
      '8 {"1":"8","2":"café"}',
      '9 {"ID":"9","2":"Москва"}',
    ]);
  });

  test('says that a file is empty, and takes an object with an array only if it is meant as a record', async () => {
    expect(await cli('import', file('empty', '\n'), '-t', 'orders')).toMatch(/empty: it is empty.*exit 0$/s);
    const order = `{"no":7,"lines":[{"text":"${'x'.repeat(100_000)}"}]}\n`;
    expect(await cli('import', file('one', order), '-t', 'orders')).toMatch(/wraps the array "lines".*exit 2$/s);
    expect(await cli('import', file('one'), '-t', 'orders', '-k', 'no')).toMatch(/^1 records/m);
    expect(await cli('import', file('one'), '-t', 'orders', '--format', 'values')).toMatch(/^1 records/m);
    expect(await cli('import', file('two', order + order), '-t', 'orders')).toMatch(/^2 records/m);
  });

  test('reads a gzipped UTF-16 file, and refuses a truncated one', async () => {
    const whole = gzipSync(Buffer.from('\ufeff{"t":"café"}\r\n{"t":2}\r\n', 'utf16le'));
    expect(await cli('import', file('a.gz', whole), '-t', 'gzip', '--type', 'seen')).toMatch(/exit 0$/);
    const records = await recordsOf('gzip');
    expect(records.map(({ value, type }) => [String(value), type])).toEqual([
      ['{"t":"café"}', 'seen'],
      ['{"t":2}', 'seen'],
    ]);
    expect(await cli('import', file('cut.gz', whole.subarray(0, -9)), '-t', 'gzip')).toMatch(/cut off.*exit 2$/ms);
    expect(await recordsOf('gzip')).toHaveLength(2);
  });
});

test('importing an export skips and names an entry too large for a record, and imports the rest', async () => {
  const writer = new ViewExportWriter();
  const entry = { expiresAt: null, contentType: null, dataType: null };
  const whole = Buffer.concat([
    writer.head({ createdAt: 1, clusterId: '', view: 'v', entries: 2, partitions: [] }),
    writer.entries([{ ...entry, key: Buffer.from('huge'), value: Buffer.alloc(2_000_000) }]),
    writer.entries([{ ...entry, key: Buffer.from('small'), value: Buffer.from('x') }]),
    writer.end(),
  ]);
  const printed = await cli('import', file('huge.view', whole), '--view', 'default');
  expect(printed).toMatch(
    /^1 entries appended to default$.* 1 entries exceed --record-bytes-max .*: "huge"\nexit 1$/ms,
  );
  expect((await recordsOf('default')).map(({ key }) => String(key))).toEqual(['small']);
});

describe('the exported log of a topic', () => {
  const given = [
    { key: 'a', value: json({ n: 1 }), type: 'placed', ttlMs: 3_600_000, timestamp: 1_700_000_000_000 },
    { key: '=1+1', value: '-5', headers: { h: ['1', '2'], bytes: Buffer.from([255]) } },
    { key: 'a', value: null },
    { key: Buffer.from([255]), value: Buffer.from([254]) },
    { key: 'n', op: { name: 'incrby', args: [Buffer.from('5')] } },
    { value: json('text') },
  ];
  const contents = async (topic: string): Promise<unknown[]> =>
    (await recordsOf(topic)).map(({ key, value, type, headers, ttlMs, timestamp, op }) => [
      [key, value, op].map((bytes) => bytes?.toString('latin1')),
      headers.map(({ name, value: bytes }) => [name, Buffer.from(bytes).toString('latin1')]),
      [type, ttlMs, timestamp],
    ]);

  test.each([
    ['a table for spreadsheets', 'log.csv', 'log', 'table', given],
    ['lines of JSON', 'lines.ndjson', 'lines', 'copy', given],
  ])('is imported from %s, record by record', async (_, name, from, to, records) => {
    await client.append(from, records);
    const expected = await contents(from);
    expect(expected).toHaveLength(records.length);
    expect(await cli('export', from, file(name), '--log')).toMatch(/^\d records of .*exit 0$/ms);
    expect(await cli('import', file(name), '-t', to)).toMatch(/exit 0$/);
    expect(await contents(to)).toEqual(expected);
  });
});

test('a number beyond a double is refused in REST, not stored as null', async () => {
  const records = await request(gateway.server)
    .post('/v1/topics/half/records')
    .type('application/json')
    .send('{"records":[{"key":"r","value":{"big":1e400}}]}')
    .expect(400);
  expect(records.body).toMatchObject({
    code: 'malformed-json',
    detail: expect.stringContaining('send it as a string'),
  });
});
