import { Type, type TProperties, type TSchema } from 'typebox';
import { CONSISTENCIES, ERROR_CODES, SPLIT_KEYS } from '#kernel';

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

const by = Type.Optional({ ...array(array(string)), description: 'The fields of each index that serves find' });
const onDelete = Type.Enum(['delete', 'null', 'refuse']);
export const constraints = Type.Optional({
  ...object({
    unique: array(object({ fields: array(string) }, { where: members })),
    belongsTo: array(object({ field: string, topic: orNull(string), onDelete })),
    referencedBy: array(object({ ...all(string, 'topic', 'field'), onDelete })),
    isFollowed: Type.Optional({
      ...boolean,
      description: 'In a view: its topic follows PostgreSQL, to which it leaves all of these',
    }),
  }),
  description:
    'Present if the topic has `unique` or `belongsTo`, or is a parent. `referencedBy` has the fields that name it as their parent. ' +
    'A topic that the user may not know is null in `belongsTo`, and is left out of `referencedBy`',
});
const followers = Type.Optional({
  ...object(integers('live', 'watches')),
  description:
    'The clients whose live queries read the view at the answering gateway, and its watches there. It needs the right to read all keys',
});
const indexesStart = Type.Optional({
  ...string,
  description: "Says that the indexes were resumed from a node's cache at its start, or why they were built",
});
const memory = Type.Optional({
  ...object(integers('entries', 'indexes', 'workingState')),
  description: 'The parts of `bytes`; absent while a host of the view runs a release before 0.5.0',
});
const viewSettings = {
  archive: boolean,
  ...all(orNull(integer), 'defaultTtlMs', 'maxIdleMs', 'maxEntries', 'maxBytes'),
};
/** A key or value is text or JSON where possible, else Base64. */
const keyAndValue = { key: orNull(string), keyBase64: string, value: anything, valueBase64: string };
const place = integers('partition', 'offset', 'logTime');
const range = integers('partition', 'firstOffset', 'lastOffset');

const writeOutcome =
  'For writes. rejected: the write did not and will not take effect; unknown: it may have or still may, so retry with the same Idempotency-Key';
const inputValue =
  'A string is stored as UTF-8; null deletes the key; any other JSON is stored as compact text with content-type application/json. ' +
  'Numbers are doubles: to keep every digit, send the JSON as a string, with that content-type in headers';

const followed = {
  kind: Type.Enum(['table', 'outbox', 'messages', 'topic']),
  origin: { ...string, description: "The table, the prefix of the messages, or Kafka's topic" },
  state: Type.Enum(['following', 'waiting', 'copying', 'stopped']),
  rowsCopied: { ...integer, description: 'Rows that the present copy has read' },
  rowsEstimate: orNull(integer),
  hasGap: { ...boolean, description: 'Events may have been lost, and nobody has accepted that yet' },
};
const outlet = object({
  ...all(string, 'topic', 'sink', 'target'),
  state: Type.Enum(['following', 'filling', 'stopped']),
  lagMs: { ...integer, description: 'Age of the oldest change that the table lacks, in whole seconds' },
});
const intake = object({
  node: integer,
  ...all(string, 'source', 'label'),
  state: Type.Enum(['starting', 'following', 'stopped']),
  lagMs: { ...orNull(integer), description: 'Time since the intake last had all changes of the source' },
  lagBytes: orNull(integer),
  retainedBytes: { ...orNull(integer), description: 'Bytes that the source keeps on its disk for the intake' },
  topics: array(object({ name: string, ...followed })),
});

const groupPartitions = array(
  object(
    {
      topic: string,
      partition: integer,
      committedOffset: {
        ...orNull(integer),
        description: 'Next offset that the group reads; null if it has committed none',
      },
      endOffset: { ...orNull(integer), description: 'Offset after the last record; null if currently unavailable' },
      lag: {
        ...orNull(integer),
        description: 'The offsets from committedOffset to endOffset, without those of deleted records',
      },
      member: orNull(string),
    },
    {
      stuckSince: { ...time, description: 'Present while the group is stuck in this partition' },
      failure: {
        ...object(
          { ...integers('offset', 'attempts'), stopped: boolean, lastAttemptAt: time },
          { ...all(string, 'error', 'stack'), record: ref('Record') },
        ),
        description:
          'The record at which a handler has thrown. The error, its stack and the record need the right to read the topic',
      },
    },
  ),
);

export const components = {
  Problem: object(
    { ...all(string, 'type', 'title', 'detail'), status: integer, code: Type.Enum(Object.keys(ERROR_CODES)) },
    { outcome: Type.Enum(['rejected', 'unknown'], { description: writeOutcome }), details: members },
  ),
  RecordInput: object(
    {},
    {
      ...keyAndValue,
      keyBase64: { ...string, description: 'A binary key, in place of key' },
      value: Type.Unknown({ description: inputValue }),
      valueBase64: { ...string, description: 'Bytes, in place of value; they are returned as value if they are UTF-8' },
      headers: Type.Object(
        {},
        { additionalProperties: Type.Unknown({ description: 'A string, {"base64": string}, or an array of these' }) },
      ),
      ttlMs: Type.Integer({ minimum: 1, description: 'Time to live of the entry, in milliseconds' }),
      type: { ...string, description: 'Event type' },
      timestamp: Type.Union([Type.Integer({ minimum: 0 }), Type.String({ format: 'date-time' })], {
        description:
          'When the event happened, in milliseconds since 1970 or as ISO 8601 with a zone; by default now. Retention and ttlMs count from the append',
      }),
      op: { ...object({ name: string }, { args: array(anything) }), description: "A data type's command" },
    },
  ),
  Command: object({ name: string, args: array(Type.Unknown({ description: 'A string, or {"base64": string}' })) }),
  Record: object(
    { ...place, timestamp: integer },
    {
      ...keyAndValue,
      headers: members,
      ttlMs: integer,
      type: string,
      op: ref('Command'),
      opBase64: string,
      outcome: Type.Enum(['applied', 'rejected', 'unknown'], {
        description: 'Of a write under a condition: with raw, or if it is unknown',
      }),
    },
  ),
  Appended: object(range, {
    partitions: array(object(range)),
    results: array(object({ ok: boolean }, { result: anything, code: string, message: string })),
  }),
  Written: object(integers('partition', 'offset')),
  Entry: object(integers('offset', 'logTime'), {
    ...keyAndValue,
    contentType: string,
    expiresAt: time,
    problem: { ...string, description: 'With valuesAt, in place of the value: why the log does not tell it' },
  }),
  EntryVersion: object(
    {
      ...integers('offset', 'logTime'),
      change: Type.Enum(['put', 'touch', 'delete', 'none', 'unknown'], {
        description:
          'touch: only the time to live changed; none: the record had no effect; unknown: the result depends on records that were not read',
      }),
    },
    { command: string, user: string, contentType: string, expiresAt: time, value: anything, valueBase64: string },
  ),
  ArchivedEntry: object(
    { ...place, expiresAt: time, archivedAt: time, cause: Type.Enum(['expired', 'evicted']) },
    { ...keyAndValue, contentType: string },
  ),
  Topic: object(
    {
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
    },
    {
      compact: boolean,
      expiredTo: string,
      expiredSince: integer,
      intake: { ...string, description: 'The kind of source that the topic is bound to; such a topic refuses writes' },
      followed: { ...object(followed), description: 'The state of a bound topic, while a node reports it' },
      nextPartitions: { ...integer, description: 'The count of partitions to which the topic is growing' },
      splits: array(
        object(
          { ...integers('from', 'to', 'atMs'), fences: array(integer), keys: Type.Enum([...SPLIT_KEYS]) },
          integers('level'),
        ),
      ),
      configs: Type.Record(Type.String(), string, { description: "The configs that Kafka's clients have set, if any" }),
    },
  ),
  View: object(
    {
      ...all(string, 'view', 'topic'),
      kind: Type.Enum(['map']),
      lag: integer,
      restoring: { ...array(ref('Restoring')), description: 'Partitions that are being rebuilt or cannot be built' },
      settings: orNull(object(viewSettings)),
      by,
      indexesStart,
      constraints,
      followers,
      memory,
      partitions: array(
        object(
          { ...place, ...integers('commitOffset', 'lag'), memory },
          { ...integers('entries', 'bytes'), digest: string },
        ),
      ),
    },
    {
      ...integers('slots', 'entries', 'bytes'),
      isWithheld: {
        ...boolean,
        description: 'Present in place of counts, sizes and digests if the user has rights to only some keys',
      },
    },
  ),
  Projection: object(
    {
      ...all(string, 'view', 'topic', 'rejection'),
      kind: Type.Enum(['projection']),
      ...integers('version', 'deadLetters'),
      state: Type.Enum(['live', 'building', 'halted', 'rejected']),
      indexes: array(string),
      by,
      indexesStart,
      followers,
      sorted: Type.Optional(array(string)),
      archive: boolean,
      missedOutcomes: {
        ...boolean,
        description: 'Releases before 0.3.0 may have given it rejected writes; raise its version',
      },
      building: orNull(
        object({ ...integers('version', 'offset', 'target'), percent: number, etaSeconds: orNull(integer) }),
      ),
      halted: array(object({ ...integers('partition', 'offset'), reason: string })),
    },
    {
      memory,
      eventsSince: {
        ...integer,
        description: "Present if it lacks the topic's earlier events: the log time from which it has them all",
      },
      derived: {
        ...object({
          isPartitioned: boolean,
          isWhole: { ...boolean, description: 'False if the rows may show a part of a transaction' },
          waitsFor: { ...string, description: 'The partition that keeps the view from its next whole state, or empty' },
          start: Type.Optional({
            ...string,
            description: "Says that the view was resumed from a node's cache, or why it was built",
          }),
          sources: array(
            object({
              kind: Type.Enum(['table', 'events']),
              ...all(string, 'view', 'topic', 'problem'),
              ...integers('lag', 'lateEvents'),
            }),
          ),
          publishTo: orNull(object({ ...all(string, 'topic', 'problem'), lag: integer })),
        }),
        description: 'Present for a derived view: its sources, each with the committed records that the view lacks',
      },
      stream: {
        ...object({
          ...all(string, 'to', 'problem'),
          lookups: array(string),
          lag: orNull(integer),
          lateEvents: integer,
          handover: Type.Optional(object(integers('from', 'to'))),
          lastLate: Type.Optional(
            object({ ...integers('partition', 'offset', 'countedAt'), key: orNull(string), isRecent: boolean }),
          ),
          lateTo: Type.Optional(string),
          delayMs: Type.Optional(integer),
          lateDelay: Type.Optional(object({ measuredMs: integer, coveringMs: orNull(integer), topics: array(string) })),
          fullKeys: Type.Optional(object(integers('keys', 'events'))),
          clock: Type.Optional(object({ time: orNull(integer), isHistory: boolean, waitingEvents: integer })),
          waitsFor: Type.Optional(
            object({ stream: orNull(string), ...integers('partition', 'seconds'), reason: string }),
          ),
          form: Type.Optional(
            object({
              version: integer,
              shape: string,
              columns: orNull(array(object(all(string, 'name', 'kind', 'code')))),
            }),
          ),
        }),
        description:
          "Present for a stream: its topic, the views that it looks up, and the source's committed records whose results have not arrived there",
      },
    },
  ),
  Group: object(
    {
      group: string,
      state: Type.Enum(['empty', 'rebalancing', 'stable']),
      protocol: { ...orNull(string), description: "The group's partition assignment strategy" },
      members: integer,
    },
    { partitions: { ...groupPartitions, description: 'Present if asked for, and if the user may use the group' } },
  ),
  GroupProgress: object(
    {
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
      partitions: groupPartitions,
    },
    {
      deadLetters: {
        ...array(object({ ...all(string, 'topic', 'deadLetterTopic'), waiting: integer })),
        description:
          "The dead-letter topic of each of the group's topics, and the replayed letters that it has not handled yet",
      },
    },
  ),
  LateEvent: object(
    {
      ...place,
      ...all(string, 'position', 'topic'),
      ...integers('topicPartition', 'timestamp', 'lateMs'),
      type: orNull(string),
    },
    {
      ...keyAndValue,
      isWithheld: {
        ...boolean,
        description: 'Present if the caller may not read the source, and so gets no key or value',
      },
    },
  ),
  DeadLetter: object(
    { ...place, ...all(string, 'position', 'error'), type: orNull(string), attempts: integer },
    {
      ...keyAndValue,
      place: { ...string, description: 'The file and line of the code that has failed, or else of its declaration' },
      topic: { ...string, description: "An event's topic" },
      topicPartition: { ...integer, description: "An event's partition in that topic" },
      isRow: { ...boolean, description: 'True for a row of a table, which is neither replayed nor discarded' },
      isWithheld: {
        ...boolean,
        description: 'True if the caller may not read the source, and so gets no key, value or error',
      },
    },
  ),
  Snapshot: object({
    host: { ...string, description: 'View service address of the node that stores the snapshot' },
    ...place,
    ...all(string, 'view', 'digest'),
    ...integers('bytes', 'entries'),
    slots: { ...integer, description: "Number of the partition's hash ranges (slots) that have ever been used" },
    createdAt: time,
    verified: {
      ...boolean,
      description: 'The snapshot was read back in full after writing, and no damage has been found since',
    },
  }),
  Restoring: object(
    {
      partition: integer,
      problem: {
        ...orNull(string),
        description: 'Why the partition currently cannot be built; the node keeps retrying',
      },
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
    passwords: { ...integer, description: 'Number of valid passwords' },
    tokens: array(
      object({
        id: string,
        since: time,
        lastUsed: { ...orNull(string), description: 'Date of the last successful login with this token' },
      }),
    ),
  }),
  Cluster: object({
    id: string,
    replaceAfterMs: orNull(integer),
    moveRateBytes: orNull(integer),
    home: { ...orNull(string), description: 'Region of the voting replicas; null if all nodes are in one region' },
    regions: {
      ...array(object({ region: string, nodes: integer, ...all(orNull(integer), 'rttMs', 'behindMs') })),
      description:
        'Regions, home first, each with its round-trip time from home (rttMs) and replication lag (behindMs)',
    },
    level: {
      ...integer,
      description: 'Feature version that all nodes support; it rises after the last node is upgraded',
    },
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
              description: "Last offset and size in bytes of each replica's log",
            },
          }),
        ),
      }),
    ),
    moves: array(object({ topic: string, ...integers('partition', 'percent'), ...all(orNull(integer), 'from', 'to') })),
    handovers: Type.Optional(array(object({ view: string, ...integers('from', 'to'), nodes: array(integer) }))),
    splits: Type.Optional(array(object({ ...all(string, 'topic', 'waitsFor'), ...integers('from', 'to', 'percent') }))),
    lastBackupAt: Type.Optional({
      ...orNull(time),
      description: 'Time of the last complete backup; null if there is none, absent if it is not known',
    }),
    intakes: Type.Optional({ ...array(intake), description: 'The sources that topics follow' }),
    outlets: Type.Optional({
      ...array(outlet),
      description: 'The tables that topics fill, and the topics that are published to Kafka',
    }),
    problems: array(
      object(all(string, 'code', 'detail'), {
        isWarning: { ...boolean, description: 'The problem names a danger, while everything works' },
        help: {
          ...string,
          description:
            'The path at which this node explains the cause and the remedy, such as /troubleshooting#node-away',
        },
      }),
    ),
    events: {
      ...array(object({ at: time, ...all(string, 'code', 'detail') })),
      description: 'The last 50 cluster events, newest first',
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
export const sent = json(
  'With acks=none: the write was sent, and its outcome is unknown',
  object({ partition: integer }),
);

/** The progress of a search or history, in offsets scanned out of the total. */
export const progress = integers('searched', 'total');

/** Every answer about data has these headers: the offset that it reflects, and the partition's leader. */
export const dataHeaders = {
  'Tideline-Offset': Type.String({
    description:
      'The offset that the response reflects; partition:offset pairs for several partitions. ' +
      'For a derived view, the sum of the offsets of its sources, which measures only progress',
  }),
  'Tideline-Term': Type.Integer({
    minimum: 0,
    description: 'Raft term of the partition leader that the response is based on',
  }),
  'Tideline-Node': Type.Integer({
    minimum: 0,
    description: 'Node id of the partition leader that the response is based on',
  }),
};

const timeHeader = (description: string) => Type.String({ format: 'date-time', description });

/** The further headers of a read of entries. */
export const readHeaders = {
  'Tideline-Consistency': Type.Enum(['latest'], {
    description:
      "Present where a default read is not linearizable: on an external Kafka's topic, and on a derived view with several source partitions. " +
      'Such a derived view has every write acknowledged before the read began, but of two writes during the read perhaps only the later one',
  }),
  'Tideline-Log-Time': timeHeader(
    'Log time that the read used to decide which entries have expired; for several partitions, the latest. ' +
      'Compute the remaining time to live from it, not from your clock',
  ),
};

export const entityTagHeader = {
  ETag: Type.String({ description: 'Offset of the record that wrote the entry, in double quotes' }),
};

/** REST returns an entry's value as the body, and its other fields as headers. */
export const valueAnswers = {
  200: {
    description: 'The value',
    content: { '*/*': { schema: {} } },
    headers: {
      ...dataHeaders,
      ...readHeaders,
      ...entityTagHeader,
      'Last-Modified': Type.String({ description: 'Log time of the record that wrote the entry' }),
      'Tideline-Expires-At': timeHeader('When the entry expires, or when it expired or was evicted'),
      'Tideline-Removed': Type.Enum(['expired', 'evicted'], {
        description: 'With archived=true: why the entry is no longer in the view',
      }),
      'Tideline-Archived-At': timeHeader('When the entry was archived; absent while it is waiting to be archived'),
    },
  },
  304: { description: "Not modified: the client's cached value is current", type: 'null' },
};
