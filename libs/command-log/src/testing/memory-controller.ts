import {
  NO_NODE,
  TidelineError,
  asOffset,
  type GroupId,
  type NodeId,
  type Offset,
  changedConfigs,
  type ConfiguredTopicChanges,
  type WithConfigs,
  type TopicSettings,
} from '#kernel';
import {
  type Admission,
  type Beat,
  type BeatAnswer,
  type ClusterSettings,
  type ClusterStatus,
  type UserChange,
} from '#wire';
import type { ClusterDescription, ControllerCalls } from '../cluster-admin.js';
import type { MemoryLogCluster, MemoryLogNode } from './memory-log-node.js';

/** The metadata of a MemoryLogCluster, which all its nodes share. */
export class MemoryMetadata {
  /** The last change that was asked of each node. */
  readonly wishes = new Map<NodeId, string>();
  leader: NodeId = NO_NODE;
  /** The offset of the last change in the log of group 0. */
  offset = 0;
  readonly beats = new Map<NodeId, Beat>();
  /** The offset of each user's record, by the user's name. */
  readonly users = new Map<string, Offset>();
  settings = { replaceAfterMs: 600_000, moveRateBytes: 50 * 1024 ** 2, home: '' };
}

/** The controller's calls on one of these nodes. */
export class MemoryController implements ControllerCalls {
  constructor(
    private readonly node: MemoryLogNode,
    private readonly cluster: MemoryLogCluster,
  ) {}

  async beat(beat: Beat): Promise<BeatAnswer> {
    const { beats } = this.leading();
    beats.set(beat.node, beat);
    const { nodes, topics } = await this.node.describe();
    return {
      nodes: nodes.map(({ id, alive }) => ({ id, state: alive ? 'up' : 'away' })),
      logs: topics.flatMap(({ partitions }) =>
        partitions.map(({ group, leader, term }) => ({ group, leader, term, neededFrom: asOffset(1) })),
      ),
      moveRateBytes: this.leading().settings.moveRateBytes,
    };
  }

  async status(): Promise<ClusterStatus> {
    const { settings, wishes } = this.leading();
    const { clusterId, node, nodes, topics } = await this.node.describe();
    const partitions = topics.flatMap((topic) => topic.partitions);
    return {
      id: clusterId,
      node,
      nodes: nodes.map(({ id, alive, addresses, region }) => ({
        id,
        addresses,
        region,
        zone: '',
        state: !alive ? 'away' : (wishes.get(id) ?? 'stay') === 'stay' ? 'up' : 'draining',
        since: null,
        leads: partitions.filter(({ leader }) => leader === id).length,
        copies: partitions.length,
        viewBytes: null,
        memory: null,
        disk: null,
        fullInDays: null,
      })),
      topics: topics.map(({ name, copies, partitions: of }) => ({
        name,
        copies,
        partitions: of.map(({ partition, leader, replicas, learners }) => {
          return { partition, leader, replicas, learners, hosts: replicas, ends: [] };
        }),
      })),
      moves: [],
      problems: [],
      events: [],
      regions: [],
      ...settings,
    };
  }

  async alter(settings: ClusterSettings): Promise<void> {
    const leading = this.leading();
    leading.settings = {
      replaceAfterMs: settings.replaceAfterMs ?? leading.settings.replaceAfterMs,
      moveRateBytes: settings.moveRateBytes ?? leading.settings.moveRateBytes,
      home: settings.home ?? leading.settings.home,
    };
  }

  async recordBackup(): Promise<void> {
    throw new TidelineError('unsupported-version', 'this cluster records no backups');
  }

  /** Records the wish. No copy moves. */
  async changeNode({ node, wish }: Parameters<ControllerCalls['changeNode']>[0]): Promise<void> {
    const { wishes } = this.leading();
    if (!this.cluster.nodes.some(({ id }) => id === node)) throw new TidelineError('not-a-member', `no node ${node}`);
    wishes.set(node, wish);
  }

  async mayStop(): ReturnType<ControllerCalls['mayStop']> {
    throw new TidelineError('unsupported-version', 'these nodes cannot be stopped');
  }

  async join(): Promise<Admission> {
    throw new TidelineError('bad-request', 'the nodes of this cluster are fixed');
  }

  async describe(): Promise<ClusterDescription> {
    this.leading();
    return this.node.describe();
  }

  async createTopic({ name, ...settings }: { readonly name: string } & TopicSettings & WithConfigs): Promise<void> {
    this.leading();
    const existing = this.cluster.topics.find((topic) => topic.name === name);
    if (existing === undefined) this.cluster.createTopic({ name, ...settings });
    else if (existing.groups.length !== settings.partitions) throw new TidelineError('topic-exists', `${name} exists`);
  }

  /** This cluster does not remember deleted topics. */
  async ensureTopic(topic: { readonly name: string } & TopicSettings): Promise<{ readonly exists: boolean }> {
    this.leading();
    if (!this.cluster.topics.some(({ name }) => name === topic.name)) this.cluster.createTopic(topic);
    return { exists: true };
  }

  async bindTopic({ group, intake }: Parameters<ControllerCalls['bindTopic']>[0]): Promise<void> {
    this.leading();
    const { topics } = this.cluster;
    const index = topics.findIndex(({ groups }) => groups[0] === group);
    if (index < 0) throw new TidelineError('unknown-topic', 'the topic is deleted');
    const { intake: _before, ...unbound } = topics[index];
    topics[index] = { ...unbound, ...(intake !== null && { intake }) };
    this.cluster.recordChange();
  }

  /** The nodes of this cluster declare no topics. */
  async checkedTopics(): Promise<readonly string[]> {
    return [];
  }

  async declaredConstraints(): Promise<readonly never[]> {
    return [];
  }

  async alterTopic({
    group,
    copies,
    retention,
    regions,
    spread,
    reads,
    configs,
  }: { readonly group: GroupId } & ConfiguredTopicChanges): Promise<void> {
    this.leading();
    const { topics } = this.cluster;
    const index = topics.findIndex(({ groups }) => groups[0] === group);
    if (index < 0) throw new TidelineError('unknown-topic', 'the topic is deleted');
    const topic = topics[index];
    topics[index] = {
      ...topic,
      copies: copies ?? topic.copies,
      retention: retention ?? topic.retention,
      regions: regions ?? topic.regions,
      spread: spread ?? topic.spread,
      reads: reads ?? topic.reads,
      ...(configs && { configs: changedConfigs(topic.configs, configs) }),
    };
    this.cluster.recordChange();
  }

  async deleteTopic({ group }: { readonly group: GroupId }): Promise<void> {
    this.leading();
    const { cluster } = this;
    const topic = cluster.topics.find(({ groups }) => groups[0] === group);
    if (topic === undefined) return;
    cluster.topics = cluster.topics.filter((each) => each !== topic);
    for (const each of topic.groups) cluster.logs.delete(each);
    cluster.recordChange();
  }

  giveUp(): Promise<void> {
    return Promise.reject(new TidelineError('node-up', 'these nodes have no regions'));
  }

  async changeUser({ name, expected, record }: UserChange): Promise<void> {
    const { users } = this.leading();
    if ((users.get(name) ?? 0) !== expected) throw new TidelineError('condition-failed', `${name} was changed`);
    const value = record === null ? null : Buffer.from(record);
    const lastOffset = this.cluster.recordChange({ key: Buffer.from(`user/${name}`), value });
    if (record === null) users.delete(name);
    else users.set(name, lastOffset);
  }

  /** @throws TidelineError `not-leader` · `connection-lost` */
  leading(): MemoryMetadata {
    const { metadata } = this.cluster;
    if (this.node.isDown) throw new TidelineError('connection-lost', 'the node is down', { outcome: 'rejected' });
    if (metadata.leader === this.node.id) return metadata;
    const details = { leader: metadata.leader };
    throw new TidelineError('not-leader', `node ${this.node.id} does not lead the metadata`, { details });
  }
}
