import { describe, expect, test } from '@jest/globals';
import { ReplicaCluster } from '../../replica/src/testing/index.js';
import { logCopiesOf } from './reports.js';

describe('the log report of a node', () => {
  test('lists outgoing voters until the final configuration is committed', () => {
    const cluster = new ReplicaCluster();
    cluster.write('before');
    const leader = cluster.elect();
    const group = leader.group();
    const stay = [leader, cluster.others(leader)[0]].map(({ id }) => id);
    const reported = (): number[] => [...logCopiesOf(leader.replica!, [])[0].leads!.voters].sort();
    cluster.cutOff(leader);
    group.proposeConfiguration({ voters: stay, learners: [] }, () => undefined);
    expect(group.configuration.voters).toEqual(stay);
    expect(reported()).toEqual([1, 2, 3]);
    cluster.network.heal();
    cluster.time.runUntil(() => group.committedConfiguration.outgoing.length > 0);
    expect(reported()).toEqual([1, 2, 3]);
    cluster.time.runUntil(() => group.committedConfiguration.outgoing.length === 0);
    expect(reported()).toEqual([...stay].sort());
  });
});
