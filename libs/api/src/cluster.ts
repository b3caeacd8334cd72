import { Type } from 'typebox';
import { Intake, Outlet } from './intakes.js';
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
  string,
  time,
  typed,
  type JsonOf,
} from './schema-parts.js';

const room = orNull(object(integers('free', 'size')));

export const ClusterNode = object({
  ...integers('id', 'leads', 'copies'),
  ...all(string, 'region', 'zone', 'version'),
  addresses: typed<Record<string, string>>(Type.Object({}, { additionalProperties: string })),
  state: Type.Enum(['up', 'away', 'draining']),
  since: orNull(time),
  viewBytes: orNull(integer),
  memory: described(room, 'Bytes of the memory that views may fill'),
  disk: described(room, 'Bytes of the disk'),
  fullInDays: orNull(integer),
});
export type ClusterNode = JsonOf<typeof ClusterNode>;

const placedTopic = object({
  name: string,
  copies: integer,
  partitions: array(
    object({
      ...integers('partition', 'leader'),
      ...all(array(integer), 'replicas', 'learners', 'hosts'),
      ends: described(
        array(object(integers('node', 'offset', 'bytes'))),
        "Last offset and size in bytes of each replica's log",
      ),
    }),
  ),
});

const problem = object(all(string, 'code', 'detail'), {
  isWarning: described(boolean, 'The problem names a danger, while everything works'),
  help: described(
    string,
    'The path at which this node explains the cause and the remedy, such as /troubleshooting#node-away',
  ),
});

export const Cluster = object({
  id: string,
  replaceAfterMs: orNull(integer),
  moveRateBytes: orNull(integer),
  home: described(orNull(string), 'Region of the voting replicas; null if all nodes are in one region'),
  regions: described(
    array(object({ region: string, nodes: integer, ...all(orNull(integer), 'rttMs', 'behindMs') })),
    'Regions, home first, each with its round-trip time from home (rttMs) and replication lag (behindMs). Empty if all nodes are in one region',
  ),
  level: described(integer, 'Feature version that all nodes support; it rises after the last node is upgraded'),
  node: described(integer, 'Id of the node that answered'),
  nodes: array(ClusterNode),
  topics: array(placedTopic),
  moves: array(object({ topic: string, ...integers('partition', 'percent'), ...all(orNull(integer), 'from', 'to') })),
  handovers: optional(
    array(object({ view: string, ...integers('from', 'to'), nodes: array(integer) })),
    'The streams that go on in version `to`, while `nodes` still have the version `from`; absent if there are none',
  ),
  splits: optional(
    array(object({ ...all(string, 'topic', 'waitsFor'), ...integers('from', 'to', 'percent') })),
    'The topics that gain partitions; absent if there are none',
  ),
  lastBackupAt: optional(
    orNull(time),
    'Time of the last complete backup; null if there is none, absent if it is not known',
  ),
  intakes: optional(array(Intake), 'The sources that topics follow; absent if no node runs an intake'),
  outlets: optional(
    array(Outlet),
    'The tables that topics fill, and the topics that are published to Kafka; absent if there are none',
  ),
  problems: array(problem),
  events: described(
    array(object({ at: time, ...all(string, 'code', 'detail') })),
    'The last 50 cluster events, newest first',
  ),
});
export type Cluster = JsonOf<typeof Cluster>;

/** Whether the cluster would go on without a node. */
export const StopVerdict = object({
  node: described(orNull(integer), 'Null for a separate gateway, which is no member'),
  mayStop: boolean,
  reasons: described(array(string), 'Why the node should not stop yet'),
  unavailable: described(
    array(string),
    'The partitions and views that only this node has. They are unavailable while it is stopped',
  ),
});
export type StopVerdict = JsonOf<typeof StopVerdict>;

/** The plan or the result of a recovery from a lost region. */
export const Recovery = object({ home: string, nodes: array(integer), givenUp: array(integer), lost: array(string) });
export type Recovery = JsonOf<typeof Recovery>;

/** A node's metrics of the last hour. */
export const NodeHistory = object({
  node: described(orNull(integer), 'Null for a gateway that runs as a separate program'),
  stepMs: integer,
  at: described(time, 'Time of the latest sample'),
  series: array(
    object({
      name: string,
      of: described(orNull(string), 'The topic, view or group; null: the whole node'),
      values: described(array(orNull(number)), 'Samples, oldest first; null: no sample'),
    }),
  ),
});
export type NodeHistory = JsonOf<typeof NodeHistory>;
