import { Type } from 'typebox';
import { TopicConstraints } from './constraints.js';
import { logPosition } from './records.js';
import {
  all,
  array,
  boolean,
  described,
  integer,
  integers,
  number,
  object,
  optional,
  orNull,
  ref,
  string,
  time,
  typed,
  type JsonOf,
} from './schema-parts.js';
import { ReadableKeys, ViewSettings } from './topics.js';

/** A partition whose view is being built, or cannot be built. */
export const Restoring = object(
  {
    partition: integer,
    problem: described(orNull(string), 'Why the partition currently cannot be built; the node keeps retrying'),
  },
  {
    phase: Type.Enum(['snapshot', 'log']),
    source: string,
    ...integers('percent', 'offset', 'target'),
    etaSeconds: orNull(integer),
  },
);
export type Restoring = JsonOf<typeof Restoring>;

export const Followers = described(
  object({
    live: described(integer, 'A client counts once for all its live queries that read the view'),
    watches: integer,
  }),
  'The clients whose live queries read the view at the answering gateway, and its watches there. It needs the right to read all keys',
);
export type Followers = JsonOf<typeof Followers>;

const by = optional(array(array(string)), 'The fields of each index that serves find');
const indexesStart = optional(
  string,
  "Says that the indexes were resumed from a node's cache at its start, or why they were built",
);
const memory = optional(
  object(integers('entries', 'indexes', 'workingState')),
  'The parts of `bytes`; absent while a host of the view runs a release before 0.5.0',
);

/** A topic's own view. */
export const TopicView = object(
  {
    ...all(string, 'view', 'topic'),
    kind: Type.Enum(['map']),
    lag: integer,
    restoring: described(array(ref<Restoring>('Restoring')), 'Partitions that are being rebuilt or cannot be built'),
    settings: orNull(ViewSettings),
    by,
    indexesStart,
    constraints: Type.Optional(TopicConstraints),
    followers: Type.Optional(Followers),
    readableKeys: Type.Optional(ReadableKeys),
    memory,
    partitions: described(
      array(
        object(
          { ...logPosition, ...integers('commitOffset', 'lag'), memory },
          { ...integers('entries', 'bytes'), digest: string },
        ),
      ),
      'The partitions that a host serves, each with the last offset that it has applied',
    ),
  },
  {
    ...integers('slots', 'entries', 'bytes'),
    isWithheld: described(
      boolean,
      'Present in place of counts, sizes and digests if the user has rights to only some keys',
    ),
  },
);

const derived = object({
  isPartitioned: boolean,
  isWhole: described(boolean, 'False if the rows may show a part of a transaction'),
  waitsFor: described(string, 'The partition that keeps the view from its next whole state, or empty'),
  start: optional(string, "Says that the view was resumed from a node's cache, or why it was built"),
  sources: array(
    object({
      kind: Type.Enum(['table', 'events']),
      ...all(string, 'view', 'topic', 'problem'),
      ...integers('lag', 'lateEvents'),
    }),
  ),
  publishTo: orNull(
    object({
      ...all(string, 'topic', 'problem'),
      lag: described(integer, 'The keys whose changes have not reached the topic'),
    }),
  ),
});

const stream = object(
  {
    ...all(string, 'to', 'problem'),
    lookups: described(array(string), 'The views whose rows the stream looks up'),
    lag: described(orNull(integer), 'Null while a version is rejected or hands over'),
    lateEvents: integer,
  },
  {
    handover: described(
      object(integers('from', 'to')),
      "Present while the answering node's version has given way to a later one",
    ),
    lastLate: described(
      object({ ...integers('partition', 'offset', 'countedAt'), key: orNull(string), isRecent: boolean }),
      'The last late event. `isRecent` says that it was counted within the last hour',
    ),
    lateTo: described(string, 'The topic that takes the late events'),
    delayMs: described(
      integer,
      'The greatest `delayMs` of the topics before the stream, which is that far behind the clock',
    ),
    lateDelay: described(
      object({ measuredMs: integer, coveringMs: orNull(integer), topics: array(string) }),
      'The greatest delay of a recent late event, the `delayMs` that would have covered it if any can, and the topics that need it',
    ),
    lateAheadMs: described(
      integer,
      'Present if a recent event was late because its timestamp was ahead of its append: the greatest such distance',
    ),
    fullKeys: described(
      object(integers('keys', 'events')),
      'Present once events were skipped because their key was at a limit. `keys` have one of them in the list of skipped events',
    ),
    clock: described(
      object({ time: orNull(integer), isHistory: boolean, waitingEvents: integer }),
      'Present if the stream keeps its own time. `time` is the least of its partitions, and null before the first event',
    ),
    waitsFor: described(
      object({ stream: orNull(string), ...integers('partition', 'seconds'), reason: string }),
      'The input that has held the time back for seconds. Its name is null for a user who may not know it',
    ),
    form: object({
      version: integer,
      shape: string,
      columns: orNull(array(object(all(string, 'name', 'kind', 'code')))),
    }),
  },
);

/** A view that the user's code computes: a projection, a derived view or a stream. */
export const Projection = object(
  {
    ...all(string, 'view', 'topic', 'rejection'),
    kind: Type.Enum(['projection']),
    ...integers('version', 'deadLetters'),
    state: Type.Enum(['live', 'building', 'halted', 'rejected']),
    indexes: array(string),
    by,
    indexesStart,
    followers: Type.Optional(Followers),
    readableKeys: Type.Optional(ReadableKeys),
    sorted: Type.Optional(array(string)),
    archive: described(boolean, 'Whether the projection archives its expired states'),
    missedOutcomes: described(boolean, 'Releases before 0.3.0 may have given it rejected writes; raise its version'),
    building: orNull(
      object({ ...integers('version', 'offset', 'target'), percent: number, etaSeconds: orNull(integer) }),
    ),
    halted: array(object({ ...integers('partition', 'offset'), reason: string })),
  },
  {
    memory,
    eventsSince: described(
      integer,
      "Present if it lacks the topic's earlier events: the log time from which it has them all",
    ),
    declaredVersion: described(
      integer,
      'Present if a release or --watch has assigned another version than the code declares',
    ),
    code: described(
      array(object({ id: string, print: string })),
      'Present for the views of --views that count events: hashes of their code, which a dry run compares. Their form may change',
    ),
    derived: described(
      derived,
      'Present for a derived view: its sources, each with the committed records that the view lacks',
    ),
    stream: described(
      stream,
      "Present for a stream: its topic, the views that it looks up, and the source's committed records whose results have not arrived there",
    ),
  },
);

export type TopicView = JsonOf<typeof TopicView>;
export type Projection = JsonOf<typeof Projection>;
type InEveryView = 'view' | 'topic' | 'kind';

/** A view of either kind. A projection that a host serves also has the figures of a topic's own view, such as `lag`. */
export type View = Pick<TopicView | Projection, InEveryView> &
  Partial<Omit<TopicView, InEveryView> & Omit<Projection, InEveryView>>;

export const View = typed<View>(Type.Union([ref('View'), ref('Projection')]));

export const ViewList = object({ views: array(View) });
export type ViewList = JsonOf<typeof ViewList>;

export const Snapshot = object({
  host: described(string, 'View service address of the node that stores the snapshot'),
  ...logPosition,
  ...all(string, 'view', 'digest'),
  ...integers('bytes', 'entries'),
  slots: described(integer, "Number of the partition's hash ranges (slots) that have ever been used"),
  createdAt: time,
  verified: described(boolean, 'The snapshot was read back in full after writing, and no damage has been found since'),
});
export type Snapshot = JsonOf<typeof Snapshot>;

export const SnapshotList = object({ snapshots: array(ref<Snapshot>('Snapshot')) });
export type SnapshotList = JsonOf<typeof SnapshotList>;
