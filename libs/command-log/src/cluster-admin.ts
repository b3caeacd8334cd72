import {
  NO_NODE,
  NO_TERM,
  type NodeId,
  type Offset,
  type Term,
  type ConfiguredTopicChanges,
  type TopicSettings,
  type WithConfigs,
} from '#kernel';
import type { ServiceClient } from '#net';
import type {
  ActiveProducer,
  ClusterDescriptionMessage,
  Recovery,
  RecoveryRequest,
  TopicDescriptionMessage,
  clusterServiceV1,
} from '#wire';
import type { Observable } from 'rxjs';
import type { TailChunk, Target } from './command-log.js';

export type {
  NodeDescriptionMessage as NodeDescription,
  PartitionDescriptionMessage as PartitionDescription,
} from '#wire';

export interface TopicDescription extends TopicDescriptionMessage {
  /** The id of an external topic. The id of the cluster's own topics is made from their first group. REST's answers have the field under this name. */
  readonly sharedId?: string;
}

export interface ClusterDescription extends Omit<ClusterDescriptionMessage, 'topics'> {
  readonly topics: readonly TopicDescription[];
}

/** The calls that the leader of group 0 answers, by the names in libs/wire cluster-service-v1.ts. All of them may be repeated. */
export type ControllerCalls = ServiceClient<typeof clusterServiceV1>;

/** Administration of a Tideline cluster: its nodes, topics and leaders. */
export interface ClusterAdmin {
  /** Returns the last description, without I/O. Its list of topics is empty before the first answer. */
  describe(): ClusterDescription;
  /** Requests the cluster's description now, and resolves when the request has succeeded or failed. It never rejects. */
  refresh(): Promise<void>;
  /**
   * Like `refresh`, but also learns of the acknowledged changes that this node has missed, from the other nodes of its region. It needs
   * no leader, waits only briefly for silent nodes, and never rejects.
   */
  catchUp(): Promise<void>;
  /**
   * Resolves when every log node that is up has applied the metadata to this offset, or has had two seconds for it. A change is
   * acknowledged only then, because nodes judge requests by their own copy. It never rejects.
   */
  untilApplied(offset: Offset): Promise<void>;
  /** The current description, then each that differs by more than offsets. */
  readonly changes: Observable<ClusterDescription>;
  /** Returns the last known leader, without I/O; NO_NODE and NO_TERM when there is none. */
  leaderOf(target: Target): PartitionLeader;
  /**
   * Resolves when the topic accepts writes. It also succeeds if the topic exists with the same settings, so it can be retried.
   * Errors: `topic-exists` (with other settings) · `bad-request` · `timeout` …
   */
  createTopic(name: string, settings: TopicSettings & WithConfigs): Promise<void>;
  /** Errors: `unknown-topic` · `bad-request` */
  alterTopic(name: string, changes: ConfiguredTopicChanges): Promise<void>;
  /** Errors: `unknown-topic` */
  deleteTopic(name: string): Promise<void>;
  /** Deletes the records below an offset for readers. They leave the disk when no view needs them. Errors: `offset-out-of-range` … */
  deleteBefore(target: Target, offset: Offset): Promise<void>;
  /** Lists the producers that number their records and have written to the partition lately. */
  producersOf(target: Target): Promise<readonly ActiveProducer[]>;
  /** Errors: `not-a-member` · `timeout` */
  transferLeadership(target: Target, to: NodeId): Promise<void>;
  /** Tails the log of group 0 from its beginning. It moves to another node if its source fails. */
  readonly metadata: Observable<TailChunk>;
  /** The last hour of a node's metrics, as JSON. Errors: `not-a-member` · `timeout` … */
  historyOf(node: NodeId): Promise<Buffer>;
  /** Asks the node that leads group 0. */
  readonly controller: ControllerCalls;
  /** Abandons a lost region. Errors: `bad-request` · `node-up` (the region answers) · `node-away` (a node elsewhere does not) … */
  recover(request: RecoveryRequest): Promise<Recovery>;
}

export interface PartitionLeader {
  readonly node: NodeId;
  readonly term: Term;
  /** Present if reads of an external log are only as fresh as that log can tell: see KafkaCommandLog. */
  readonly consistency?: 'latest';
}

export const NO_LEADER: PartitionLeader = { node: NO_NODE, term: NO_TERM };
