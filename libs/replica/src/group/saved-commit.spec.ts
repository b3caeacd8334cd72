import { expect, test } from '@jest/globals';
import { META_GROUP } from '#kernel';
import { ReplicaCluster } from '../testing/replica-cluster.js';

test('metadata that a node could read is still readable after a power failure, without its peers', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const cluster = new ReplicaCluster({ seed, groups: [META_GROUP], log: { watermarkDelayMs: 60_000 } });
    cluster.write('first', { group: META_GROUP });
    cluster.converge(META_GROUP);
    for (const machine of cluster.machines) {
      const { lastOffset } = cluster.write('second', { group: META_GROUP });
      const read = (): boolean => machine.group(META_GROUP).readableOffset >= lastOffset;
      cluster.time.runUntil(read, 1000, 'the commit is saved at once');
      machine.crash();
      // The node receives no messages.
      cluster.cutOff(machine);
      machine.start();
      expect(machine.group(META_GROUP).readableOffset).toBeGreaterThanOrEqual(lastOffset);
      cluster.network.heal();
      cluster.converge(META_GROUP);
    }
  }
});
