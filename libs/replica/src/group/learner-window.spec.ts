import { expect, test } from '@jest/globals';
import { asNodeId } from '#kernel';
import type { ReplicaLimits } from './replica-limits.js';
import { Pending, ReplicaCluster, textBatch } from '../testing/index.js';

const RECORD_BYTES = 1000;
const RECORDS = 40;
const GROUPS = [1, 2, 3, 4];
const WINDOW_BYTES = 5 * RECORD_BYTES;
/** Each group may send one message beyond the window. */
const INFLIGHT_BYTES_MAX = WINDOW_BYTES + (GROUPS.length + 1) * 1.2 * RECORD_BYTES;
const ONE_WAY_MS = 75;
const LEARNED_MS_MAX = 60_000;

/** One node leads all groups, and another one, far away, may learn them. */
class FarLearner {
  readonly cluster: ReplicaCluster;
  readonly leader;
  readonly learner;
  mostInflightBytes = 0;

  constructor(limits: Partial<ReplicaLimits> = {}) {
    this.cluster = new ReplicaCluster({
      nodes: 2,
      groups: [],
      limits: { messageBytesMax: RECORD_BYTES, learnersInflightBytesMax: WINDOW_BYTES, ...limits },
    });
    this.cluster.network.delayMsMin = this.cluster.network.delayMsMax = ONE_WAY_MS;
    [this.leader, this.learner] = this.cluster.machines;
    for (const machine of this.cluster.machines) for (const group of GROUPS) machine.open(group, [asNodeId(1)]);
    this.cluster.time.pass(1000);
  }

  append(group: number, text: string): void {
    const appended = new Pending<unknown>();
    this.leader.group(group).append(textBatch(text), {}, appended.settle);
    this.cluster.finish(appended);
    this.noteInflight();
  }

  fill(groups = GROUPS): void {
    for (let i = 0; i < RECORDS; i++) for (const group of groups) this.append(group, 'x'.repeat(RECORD_BYTES));
  }

  addLearner(): void {
    const target = { voters: [this.leader.id], learners: [this.learner.id] };
    for (const group of GROUPS) this.leader.group(group).proposeConfiguration(target, () => undefined);
  }

  /** Returns the milliseconds until the learner had the whole logs of these groups. */
  untilLearned(groups = GROUPS): number {
    const { cluster, leader, learner } = this;
    for (let ms = 0; ms < LEARNED_MS_MAX; ms++) {
      if (groups.every((id) => learner.group(id).lastOffset === leader.group(id).lastOffset)) return ms;
      cluster.time.pass(1);
      this.noteInflight();
    }
    throw new Error('the learner has not caught up');
  }

  private noteInflight(): void {
    const bytes = GROUPS.reduce((sum, id) => sum + this.leader.group(id).core.inflightBytesTo(this.learner.id), 0);
    this.mostInflightBytes = Math.max(this.mostInflightBytes, bytes);
  }
}

/** A learner that has caught up, and whose leader knows it. */
const caughtUp = (limits?: Partial<ReplicaLimits>): FarLearner => {
  const far = new FarLearner(limits);
  far.addLearner();
  far.untilLearned();
  far.cluster.time.pass(1000);
  return far;
};

test('learners on one node share a window while they catch up from disk', () => {
  const far = new FarLearner({ recentBytesMax: 1 });
  far.fill();
  far.addLearner();
  far.untilLearned();
  expect(far.mostInflightBytes).toBeGreaterThan(RECORD_BYTES);
  expect(far.mostInflightBytes).toBeLessThanOrEqual(INFLIGHT_BYTES_MAX);
});

test('learners share the window for new entries too, when writes outpace the network', () => {
  const far = caughtUp();
  far.fill();
  far.untilLearned();
  expect(far.mostInflightBytes).toBeGreaterThan(WINDOW_BYTES);
  expect(far.mostInflightBytes).toBeLessThanOrEqual(INFLIGHT_BYTES_MAX);
});

test('a partition with few writes does not wait for the window', () => {
  const far = caughtUp();
  const [quiet, ...busy] = GROUPS;
  far.fill(busy);
  far.append(quiet, 'x');
  expect(far.untilLearned([quiet])).toBeLessThan(2 * ONE_WAY_MS);
  expect(far.untilLearned(busy)).toBeGreaterThan(2 * ONE_WAY_MS);
});
