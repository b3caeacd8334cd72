import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { FIRST_PROGRAM, THIS_PROGRAM, TidelineError, asNodeId, type NodeId, type Program } from '#kernel';
import type { Newcomer } from '#wire';
import { ReplicaCluster, type ClusterMachine } from '../../replica/src/testing/index.js';
import { LEASE_MS } from './reports.js';
import { MetadataNode, beatOf } from './testing/index.js';

const NEXT: Program = { version: '9.9.9', level: THIS_PROGRAM.level + 1 };

/** Nodes that follow the metadata, each with its program. */
class MixedCluster {
  readonly cluster: ReplicaCluster;
  readonly outdated: NodeId[] = [];
  private readonly nodes: ReadonlyMap<NodeId, MetadataNode>;

  constructor(
    readonly programs: Program[],
    foundedAt = FIRST_PROGRAM.level,
  ) {
    this.cluster = new ReplicaCluster({ groups: [0], nodes: programs.length });
    const run = (machine: ClusterMachine, i: number): MetadataNode =>
      new MetadataNode(this.cluster, machine, {
        program: programs[i],
        onOutdated: () => this.outdated.push(machine.id),
      });
    this.nodes = new Map(this.cluster.machines.map((machine, i) => [machine.id, run(machine, i)]));
    for (const { follower } of this.nodes.values()) follower.parts.directory.noteLevel(foundedAt);
  }

  get leading(): MetadataNode {
    return this.nodes.get(this.cluster.elect(0).id)!;
  }

  /** Sends the beats of the running nodes, once a second. */
  async beatFor(seconds: number, up: readonly number[] = this.programs.map((_, i) => i + 1)): Promise<void> {
    for (let passed = 0; passed < seconds; passed++) {
      const { leader } = this.leading;
      for (const id of up) await leader.beat(beatOf(id, { program: this.programs[id - 1] }));
      this.cluster.time.pass(1000);
    }
  }

  get levels(): number[] {
    return [...this.nodes.values()].map(({ metadata }) => metadata.members.level);
  }

  close(): void {
    for (const node of this.nodes.values()) node.close();
  }
}

describe('the feature level of a cluster', () => {
  let mixed: MixedCluster;
  afterEach(() => mixed.close());

  test('rises on every node once the last node supports it, and not before', async () => {
    mixed = new MixedCluster([THIS_PROGRAM, THIS_PROGRAM, FIRST_PROGRAM]);
    await mixed.beatFor(5);
    expect(mixed.levels).toEqual([1, 1, 1]);
    mixed.programs[2] = THIS_PROGRAM;
    await mixed.beatFor(3);
    expect(mixed.levels).toEqual(Array(3).fill(THIS_PROGRAM.level));
  });

  test('does not rise while a node is away that last ran the old version', async () => {
    mixed = new MixedCluster([THIS_PROGRAM, THIS_PROGRAM, FIRST_PROGRAM]);
    await mixed.beatFor(2);
    mixed.programs[2] = THIS_PROGRAM;
    await mixed.beatFor(LEASE_MS / 1000 + 3, [1, 2]);
    expect(mixed.levels).toEqual([1, 1, 1]);
  });

  test('starts at the level of the founder in a single-node cluster', () => {
    mixed = new MixedCluster([THIS_PROGRAM]);
    const { leader, metadata } = mixed.leading;
    leader.ensureTopics([{ name: 'orders' }]);
    mixed.cluster.time.runUntil(() => metadata.topics.size > 0);
    expect(mixed.levels).toEqual([THIS_PROGRAM.level]);
  });

  test("is the founders' level before the first topic, although no node has sent a beat", async () => {
    mixed = new MixedCluster([THIS_PROGRAM, THIS_PROGRAM, THIS_PROGRAM], THIS_PROGRAM.level);
    const { leader, metadata, follower } = mixed.leading;
    leader.ensureTopics([{ name: 'orders' }]);
    mixed.cluster.time.runUntil(() => metadata.topics.size > 0);
    expect(metadata.members.level).toBe(THIS_PROGRAM.level);
    const founder = { ...beatOf(1), directory: follower.parts.directory.directoryId };
    expect(await leader.join(founder)).toMatchObject({ level: THIS_PROGRAM.level });
  });

  test('is raised later if the log rejects it at once, as during a handover', async () => {
    mixed = new MixedCluster([THIS_PROGRAM, THIS_PROGRAM, THIS_PROGRAM]);
    const append = jest
      .spyOn(mixed.leading.follower.parts.group, 'append')
      .mockImplementation((_batch, _options, done) => done(new TidelineError('overloaded', 'a handover'), null));
    mixed.leading.follower.parts.directory.noteLevel(THIS_PROGRAM.level);
    mixed.cluster.time.pass(2000);
    expect(append.mock.calls.length).toBeGreaterThan(1);
    expect(append.mock.calls.length).toBeLessThan(50);
    append.mockRestore();
    await mixed.beatFor(3);
    expect(mixed.levels).toEqual([THIS_PROGRAM.level, THIS_PROGRAM.level, THIS_PROGRAM.level]);
  });

  test('is not raised by what a directory has noted once a node is recorded', async () => {
    mixed = new MixedCluster([THIS_PROGRAM, THIS_PROGRAM, FIRST_PROGRAM]);
    await mixed.beatFor(3);
    mixed.leading.follower.parts.directory.noteLevel(THIS_PROGRAM.level);
    await mixed.beatFor(3);
    expect(mixed.levels).toEqual([1, 1, 1]);
  });

  test('rejects nodes whose version does not support it, and names the version to start', async () => {
    mixed = new MixedCluster([THIS_PROGRAM, THIS_PROGRAM, THIS_PROGRAM]);
    await mixed.beatFor(3);
    const { leader } = mixed.leading;
    const advice = new RegExp(
      `runs Tideline 0\\.1\\.0.*start Tideline ${THIS_PROGRAM.version} or later with the same data directory; nothing in it is lost`,
    );
    // A node of 0.1.0 stops when it reads this code and its own id.
    await expect(leader.beat(beatOf(2, { program: FIRST_PROGRAM }))).rejects.toMatchObject({
      code: 'directory-foreign',
      details: { removed: 2 },
      message: expect.stringMatching(advice),
    });
    const { directory, addresses, region, zone, holds } = beatOf(4);
    const newcomer: Newcomer = { directory, addresses, region, zone, holds, program: FIRST_PROGRAM };
    await expect(leader.join(newcomer)).rejects.toMatchObject({ message: expect.stringMatching(advice) });
  });

  test('triggers onOutdated on a node whose version does not support it', async () => {
    mixed = new MixedCluster([NEXT, NEXT, NEXT]);
    mixed.programs[2] = NEXT;
    await mixed.beatFor(3);
    expect(mixed.levels).toEqual([NEXT.level, NEXT.level, NEXT.level]);
    expect(mixed.outdated).toEqual([]);
    mixed.close();
    mixed = new MixedCluster([NEXT, NEXT, THIS_PROGRAM]);
    // This is as if the last node had reported the level, and was then restarted with its old program.
    const { programs } = mixed;
    programs[2] = NEXT;
    await mixed.beatFor(3);
    expect(mixed.outdated).toEqual([asNodeId(3)]);
  });
});
