import { expect, test } from '@jest/globals';
import { declarationFileOf } from './declaration-file.js';
import type { DescribedColumn, DescribedTable } from './described-tables.js';
import { looksSecret } from './secret-columns.js';

const column = (name: string, type = 'int4', more: Partial<DescribedColumn> = {}): DescribedColumn => ({
  name,
  type,
  declared: type === 'int4' ? 'integer' : type,
  sizes: [],
  labels: [],
  repeats: [],
  isArray: false,
  isNullable: false,
  isComposed: false,
  hasLooseCollation: false,
  isReferring: false,
  isReferenced: false,
  obstacle: null,
  comment: null,
  ...more,
});

/** The first column is the key. */
const table = (origin: string, columns = [column('id')], more: Partial<DescribedTable> = {}): DescribedTable => ({
  origin,
  columns,
  keys: [columns[0].name],
  references: [],
  lowered: 'ié',
  comment: null,
  ...more,
});

const fileOf = (...tables: DescribedTable[]): ReturnType<typeof declarationFileOf> =>
  declarationFileOf({ tables, refusals: [], viewCount: 0, moneyScale: 2, localZones: [] });

test('a table becomes a topic, and a foreign key a function that lists its parts in the order of the key', () => {
  const orders = table('orders', [column('id'), column('at', 'timestamptz')], { keys: ['id', 'at'] });
  const columns = [
    column('id'),
    column('at', 'timestamptz', { isReferring: true }),
    column('order_id', 'int4', { isNullable: true, isReferring: true }),
    column('state', 'state', { labels: ['open', 'void'] }),
  ];
  const references = [
    {
      parent: 'orders',
      pairs: [
        ['at', 'at'],
        ['order_id', 'id'],
      ],
    },
  ] as const;
  const { source, notes } = fileOf(table('order_items', columns, { references }), orders);
  expect(notes).toEqual([]);
  expect(source).toContain(`import { groupKey, topic } from 'tideline/views';`);
  expect(source).toContain(`
export const stateLabels = ['open', 'void'] as const;

// The key is id.
export const orderItems = topic('order_items', {
  value: z.object({
    id: z.int(),
    at: pgTimeText, // timestamptz
    order_id: z.int().nullable(),
    state: pgEnum(stateLabels), // state
  }),
  postgres: { table: 'order_items' },
  onError: 'halt',
});

// The foreign keys, as in table(orderItems).join(table(orders), orderItemsTo.orders, …).
export const orderItemsTo = {
  orders: (row: { order_id: number | null; at: string }) =>
    row.order_id === null ? null : groupKey({ order_id: row.order_id, at: row.at }),
};
`);
  expect(source).toContain(`postgres: { table: 'orders', keys: 'fields' },`);
});

test.each<[string, number[], string, string]>([
  ['int8', [], 'pgBigint', 'pgDecimal'],
  ['numeric', [15, 2], 'pgNumber', 'pgNumber'],
  ['numeric', [16, 2], 'pgNumber', 'pgDecimal'],
  ['numeric', [15, -1], 'pgNumber', 'pgDecimal'],
  ['numeric', [30, 7], 'pgAmount', 'pgDecimal'],
  ['numeric', [2, 400], 'pgAmount', 'pgDecimal'],
  ['numeric', [], 'pgNumber', 'pgDecimal'],
  ['money', [], 'pgMoney', 'z.string()'],
  ['date', [], 'pgDate', 'pgDayText'],
  ['timestamp', [], 'pgDate', 'pgTimeText'],
  ['bpchar', [6], 'pgChar', 'pgCharText(6)'],
])(
  'a column of the type %s %j is %s, and %s in a key or at either end of a foreign key',
  (type, sizes, natural, kept) => {
    const roles = { key: {}, plain: {}, referring: { isReferring: true }, referenced: { isReferenced: true } };
    const columns = Object.entries(roles).map(([name, role]) => column(name, type, { sizes, ...role }));
    const schemas = fileOf(table('t', columns)).source.match(
      /(?<=^ {4}(key|plain|referring|referenced): ).*(?=, \/\/)/gm,
    );
    expect(schemas).toEqual([kept, natural, kept, kept]);
  },
);

test.each<[DescribedColumn, string]>([
  [column('k', 'date'), 'compare k with a column that is no foreign key, give pgDayOf(date)'],
  [column('k', 'timestamptz'), 'give pgTimeOf(date)'],
  [column('k', 'bpchar', { sizes: [6] }), 'give pgPadded(text, 6)'],
  [column('k', 'bpchar', { sizes: [6] }), 'This column is filled with spaces'],
  [column('k', 'numeric', { sizes: [20, 2] }), 'give pgScaled(String(number), 2)'],
  [column('k', 'int8'), 'Number(a.id) < Number(b.id)'],
  [column('k', 'citext'), 'This column ignores case in SQL'],
  [column('k', 'text', { hasLooseCollation: true }), 'This column has a collation'],
])('a comment says how to compare a key whose text misleads: %#', (key, comment) => {
  expect(fileOf(table('t', [key])).source).toContain(comment);
});

test('two enums of one name each get their list, and a topic keeps its variable', () => {
  const columns = [column('id'), ...['a', 'b', 'a'].map((label, i) => column(`c${i}`, 'state', { labels: [label] }))];
  expect(fileOf(table('state_labels', columns)).source.match(/(?<=pgEnum\()\w+/g)).toEqual([
    'stateLabels_2',
    'stateLabels_3',
    'stateLabels_2',
  ]);
});

test('one note has the number of SQL views', () => {
  const { notes } = declarationFileOf({
    tables: [table('t')],
    refusals: [],
    viewCount: 90,
    moneyScale: 2,
    localZones: [],
  });
  expect(notes).toEqual(['not declared: 90 SQL views, since PostgreSQL logs no changes of a view']);
});

test('each table gets a valid topic and variable of its own, and plain names stay', () => {
  const origins = [
    '2024',
    'A b',
    'Orders',
    '__groups',
    'a_b',
    'class',
    'default',
    'orders',
    'orders_to',
    'topic',
    'заказы',
  ];
  const { source } = fileOf(...origins.map((origin) => table(origin)));
  expect(
    [...source.matchAll(/const (\S+) = topic\('(.*)'/g)].map(([, variable, topic]) => `${variable} ${topic}`),
  ).toEqual([
    'table2024 2024',
    'aB_2 A_b_2',
    'orders_2 Orders_2',
    'groups _groups',
    'aB a_b',
    'classTable class',
    'defaultTable default_2',
    'orders orders',
    'ordersTo orders_to',
    'topicTable topic',
    expect.stringMatching(/^table\w{8} table_\w{8}$/),
  ]);
});

test('no text of the database begins a line, not even within a topic that is a comment', () => {
  const text = '\nevil\revil\u2028evil\u2029evil';
  const columns = [column('token', 'text'), column(text, text, { labels: [text], comment: text })];
  const references = [{ parent: text, pairs: [[text, text]] }] as const;
  const tables = [
    table(text, columns, { comment: text, references }),
    table('t', columns.toReversed(), { references }),
  ];
  expect(
    declarationFileOf({ tables, refusals: [text], viewCount: 0, moneyScale: 2, localZones: [] }).source,
  ).not.toMatch(/^evil/m);
});

test.each([
  'password text',
  'passwordHash bytea',
  'encrypted_password varchar',
  'API Key text',
  'apikey text',
  'refresh_token uuid',
  'client_secret text',
  'otp_backup_codes text',
  'salt bytea',
  'credentials jsonb',
  'pin int4',
  'card_number int8',
  'ssn bpchar',
])('the column %s looks like a secret', (text) => {
  expect(looksSecret(column(text.replace(/ \w+$/, ''), text.split(' ').at(-1)))).toBe(true);
});

test.each([
  'token_count int4',
  'input_tokens int8',
  'password_changed_at timestamptz',
  'has_password bool',
  'token_type text',
  'token_id uuid',
  'secretary text',
  'passenger text',
  'shipping text',
  'o_orderkey int8',
  'sort_key text',
  'country_code text',
  'content_hash text',
])('the column %s does not look like a secret', (text) => {
  expect(looksSecret(column(text.split(' ')[0], text.split(' ')[1]))).toBe(false);
});

test("a column with a general name is judged by its table's name", () => {
  const tables = ['api_keys', 'authtoken_token', 'settings'];
  expect(tables.map((name) => looksSecret(column('key', 'text'), name))).toEqual([true, true, false]);
});

test.each([
  ['session', 'sid', 'varchar', true],
  ['my_session_store', 'sess', 'json', true],
  ['Session', 'id', 'text', true],
  ['auth.user_sessions', 'session_id', 'bpchar', true],
  ['sessions', 'id', 'int8', false],
  ['training_sessions', 'id', 'uuid', false],
  ['page_views', 'session_id', 'text', false],
  ['calls', 'sid', 'text', false],
])('in the table %s, whether the column %s of the type %s is the secret of a login is %s', (origin, name, type, is) => {
  expect(looksSecret(column(name, type), origin)).toBe(is);
});

test('a vector has a remark on its size', () => {
  const { source } = fileOf(table('chunks', [column('id'), column('embedding', 'vector', { sizes: [1536] })]));
  expect(source).toMatch(/\/\/ This vector takes about 17 kB in each row.*\n +embedding: z.string\(\)/);
});

test('a secret is a comment, also where a foreign key repeats it, and a secret key makes its whole topic one', () => {
  const visits = table('visits', [column('id'), column('session', 'text', { repeats: ['token'] })]);
  const { source, notes } = fileOf(table('sessions', [column('token', 'text')]), visits);
  expect(source.replaceAll(/\/\/.*/g, '')).not.toMatch(/session|token/);
  expect(notes).toEqual([
    expect.stringContaining('table sessions is only a comment'),
    expect.stringContaining('column session of table visits'),
  ]);
});

test.each<[string, DescribedColumn, string]>([
  ['it refers to other columns than the key', column('k'), 'other'],
  ["the key has PostgreSQL's text of an array or of JSON", column('k', 'jsonb'), 'k'],
  ['misses a row whose key is equal but has another text', column('k', 'interval'), 'k'],
])('a foreign key that a join cannot always follow gets the note: %s', (note, key, other) => {
  const child = table('child', [column('id'), key], { references: [{ parent: 'parent', pairs: [['k', other]] }] });
  const { source, notes } = fileOf(child, table('parent', [key, column('other')]));
  expect(notes).toEqual([expect.stringContaining(note)]);
  expect(source).toContain(note);
});
