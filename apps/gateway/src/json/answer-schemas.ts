import { Type, type TProperties, type TSchema } from 'typebox';
import { CONSISTENCIES, ERROR_CODES } from '#kernel';

/** A part of the OpenAPI document. */
export type Json = Readonly<Record<string, unknown>>;

export const string = Type.String();
export const integer = Type.Integer({ minimum: 0 });
export const boolean = Type.Boolean();
const time = Type.String({ format: 'date-time' });
const number = Type.Number();
const anything = Type.Unknown();
const members = Type.Object({});
export const orNull = (schema: TSchema) => Type.Union([schema, Type.Null()]);
export const array = (items: TSchema) => Type.Array(items);
export const object = (needed: TProperties, optional: TProperties = {}) =>
  Type.Object({ ...needed, ...Type.Partial(Type.Object(optional)).properties });
/** Gives all named members the same schema. */
const all = (schema: TSchema, ...names: string[]): TProperties =>
  Object.fromEntries(names.map((name) => [name, schema]));
export const integers = (...names: string[]) => all(integer, ...names);
export const ref = (name: string) => Type.Ref(`#/components/schemas/${name}`);
/** A page of a list. */
export const pageOf = (content: TProperties) => object({ ...content, cursor: orNull(string) });

const viewSettings = {
  archive: boolean,
  ...all(orNull(integer), 'defaultTtlMs', 'maxIdleMs', 'maxEntries', 'maxBytes'),
};
/** A key or value is text or JSON where possible, else Base64. */
const keyAndValue = { key: orNull(string), keyBase64: string, value: anything, valueBase64: string };
const place = integers('partition', 'offset', 'logTime');
const range = integers('partition', 'firstOffset', 'lastOffset');

const writeOutcome =
  'On writes. rejected: it has not and will not take effect; unknown: it may still, retry with the same Idempotency-Key';
const inputValue =
  'A string is its UTF-8 bytes; null deletes the key; other JSON is kept as its compact text with content-type application/json';

export const components = {
  Problem: object(
    { ...all(string, 'type', 'title', 'detail'), status: integer, code: Type.Enum(Object.keys(ERROR_CODES)) },
    { outcome: Type.Enum(['rejected', 'unknown'], { description: writeOutcome }), details: members },
  ),
  RecordInput: object(
    {},
    {
      ...keyAndValue,
      value: Type.Unknown({ description: inputValue }),
      headers: Type.Object(
        {},
        { additionalProperties: Type.Unknown({ description: 'A string, {"base64": string}, or an array of these' }) },
      ),
      ttlMs: Type.Integer({ minimum: 1 }),
      type: string,
      op: object({ name: string }, { args: array(anything) }),
    },
  ),
  Command: object({ name: string, args: array(Type.Unknown({ description: 'A string, or {"base64": string}' })) }),
  Record: object(
    { ...place, timestamp: integer },
    { ...keyAndValue, headers: members, ttlMs: integer, type: string, op: ref('Command'), opBase64: string },
  ),
  Appended: object(range, {
    partitions: array(object(range)),
    results: array(object({ ok: boolean }, { result: anything, code: string, message: string })),
  }),
  Written: object(integers('partition', 'offset')),
  Entry: object(integers('offset', 'logTime'), { ...keyAndValue, contentType: string, expiresAt: time }),
  EntryVersion: object(
    {
      ...integers('offset', 'logTime'),
      change: Type.Enum(['put', 'touch', 'delete', 'none', 'unknown'], {
        description:
          'touch: the same value, another lifetime; none: the record had no effect; unknown: it builds on records that were not read',
      }),
    },
    { command: string, user: string, contentType: string, expiresAt: time, value: anything, valueBase64: string },
  ),
  ArchivedEntry: object(
    { ...place, expiresAt: time, archivedAt: time, cause: Type.Enum(['expired', 'evicted']) },
    { ...keyAndValue, contentType: string },
  ),
  Topic: object({
    name: string,
    partitions: array(
      object({
        ...integers('partition', 'group', 'leader', 'term'),
        ...all(orNull(integer), 'commitOffset', 'logStartOffset'),
        ...all(array(integer), 'replicas', 'learners', 'hosts', 'nextHosts'),
      }),
    ),
    copies: integer,
    retention: Type.Union([Type.Literal('state'), object(all(orNull(integer), 'ms', 'bytes'))]),
    regions: array(string),
    spread: boolean,
    reads: object({ consistency: Type.Enum([...CONSISTENCIES]), maxLagMs: orNull(integer) }),
    view: object({ kind: Type.Enum(['map', 'none']), ...viewSettings }),
  }),
  View: object({
    ...all(string, 'view', 'topic'),
    kind: Type.Enum(['map']),
    ...integers('slots', 'entries', 'bytes', 'lag'),
    restoring: { ...array(ref('Restoring')), description: 'Partitions that are not served, or not in full' },
    settings: orNull(object(viewSettings)),
    partitions: array(object({ ...place, ...integers('commitOffset', 'entries', 'bytes', 'lag'), digest: string })),
  }),
  Projection: object({
    ...all(string, 'view', 'topic', 'rejection'),
    kind: Type.Enum(['projection']),
    ...integers('version', 'deadLetters'),
    state: Type.Enum(['live', 'building', 'halted', 'rejected']),
    indexes: array(string),
    archive: boolean,
    building: orNull(
      object({ ...integers('version', 'offset', 'target'), percent: number, etaSeconds: orNull(integer) }),
    ),
    halted: array(object({ ...integers('partition', 'offset'), reason: string })),
  }),
  Group: object({
    group: string,
    state: Type.Enum(['empty', 'rebalancing', 'stable']),
    protocol: { ...orNull(string), description: 'How its members share out partitions' },
    members: integer,
  }),
  GroupProgress: object({
    group: string,
    state: Type.Enum(['empty', 'rebalancing', 'stable']),
    protocol: orNull(string),
    ...integers('generation', 'lag'),
    members: array(
      object({
        ...all(string, 'id', 'clientId', 'clientHost'),
        instanceId: orNull(string),
        partitions: array(object({ topic: string, partition: integer })),
      }),
    ),
    partitions: array(
      object({
        topic: string,
        partition: integer,
        committedOffset: { ...orNull(integer), description: 'Where the group goes on; null: it has committed nothing' },
        endOffset: { ...orNull(integer), description: 'One past the last record; null: nobody can tell now' },
        lag: { ...orNull(integer), description: 'Offsets from one to the other' },
        member: orNull(string),
      }),
    ),
  }),
  DeadLetter: object(
    { ...place, ...all(string, 'position', 'error'), type: orNull(string), attempts: integer },
    keyAndValue,
  ),
  Snapshot: object({
    host: { ...string, description: 'The view service of the host whose disk it is on' },
    ...place,
    ...all(string, 'view', 'digest'),
    ...integers('bytes', 'entries'),
    slots: { ...integer, description: 'Slots that have ever been used' },
    createdAt: time,
    verified: { ...boolean, description: 'Read back whole when it was written, and not found damaged since' },
  }),
  Restoring: object(
    {
      partition: integer,
      problem: { ...orNull(string), description: 'Why it cannot be built for now; it is tried again' },
    },
    {
      phase: Type.Enum(['snapshot', 'log']),
      source: string,
      ...integers('percent', 'offset', 'target'),
      etaSeconds: orNull(integer),
    },
  ),
  User: object({
    name: string,
    allow: array(string),
    passwords: { ...integer, description: 'How many are valid' },
    tokens: array(
      object({
        id: string,
        since: time,
        lastUsed: { ...orNull(string), description: 'The day on which it last let somebody in' },
      }),
    ),
  }),
  Cluster: object({
    id: string,
    replaceAfterMs: orNull(integer),
    moveRateBytes: orNull(integer),
    home: { ...orNull(string), description: 'Region whose copies vote; null while all nodes are in one' },
    regions: {
      ...array(object({ region: string, nodes: integer, ...all(orNull(integer), 'rttMs', 'behindMs') })),
      description: 'Home first: the round trip from there, and for how long copies have lacked what home has',
    },
    level: { ...integer, description: 'What all nodes understand; it rises when the last one was upgraded' },
    node: integer,
    nodes: array(
      object({
        ...integers('id', 'leads', 'copies'),
        ...all(string, 'region', 'zone', 'version'),
        addresses: members,
        state: Type.Enum(['up', 'away', 'draining']),
        since: orNull(time),
        viewBytes: orNull(integer),
        ...all(orNull(object(integers('free', 'size'))), 'memory', 'disk'),
        fullInDays: orNull(integer),
      }),
    ),
    topics: array(
      object({
        name: string,
        copies: integer,
        partitions: array(
          object({
            ...integers('partition', 'leader'),
            ...all(array(integer), 'replicas', 'learners', 'hosts'),
            ends: {
              ...array(object(integers('node', 'offset', 'bytes'))),
              description: 'How far the log of each copy goes, and the bytes that it takes',
            },
          }),
        ),
      }),
    ),
    moves: array(object({ topic: string, ...integers('partition', 'percent'), ...all(orNull(integer), 'from', 'to') })),
    problems: array(object(all(string, 'code', 'detail'))),
    events: {
      ...array(object({ at: time, ...all(string, 'code', 'detail') })),
      description: 'The last 50, newest first',
    },
  }),
};

/** An answer with a JSON body. */
export const json = (description: string, schema: TSchema, headers?: Json): Json => ({
  description,
  content: { 'application/json': { schema } },
  ...(headers && { headers }),
});

/** An answer without a body. */
export const done = (description: string): Json => ({ description });

/** A write with acks `none` may be answered before its offsets are known. */
export const sent = json('Acks none: sent, nothing is known', object({ partition: integer }));

/** The progress of a search or history, in offsets scanned out of the total. */
export const progress = integers('searched', 'total');

/** Every answer about data has these headers: the offset that it reflects, and the partition's leader. */
export const dataHeaders = {
  'Tideline-Offset': Type.String({
    description: 'The offset the answer reflects; partition:offset pairs for several partitions',
  }),
  'Tideline-Term': Type.Integer({ minimum: 0, description: 'Term of the leader the answer rests on' }),
  'Tideline-Node': Type.Integer({ minimum: 0, description: 'Id of that leader' }),
};

const timeHeader = (description: string) => Type.String({ format: 'date-time', description });

export const logTimeHeader = {
  'Tideline-Log-Time': timeHeader(
    'Time of the log at which the read judged what has expired; of several partitions the latest',
  ),
};

export const entityTagHeader = { ETag: Type.String({ description: '"OFFSET" of the record that wrote the entry' }) };

/** REST returns an entry's value as the body, and its other fields as headers. */
export const valueAnswers = {
  200: {
    description: 'The value',
    content: { '*/*': { schema: {} } },
    headers: {
      ...dataHeaders,
      ...logTimeHeader,
      ...entityTagHeader,
      'Tideline-Expires-At': timeHeader('When the entry is removed, or was'),
      'Tideline-Removed': Type.Enum(['expired', 'evicted'], {
        description: 'With archived=true: the entry is not in the view any more, and why',
      }),
      'Tideline-Archived-At': timeHeader('When it was archived; missing while it waits in memory for the archive'),
    },
  },
  304: { description: 'The caller has it', type: 'null' },
};
