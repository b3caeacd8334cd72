import { expect, test } from '@jest/globals';
import { TurnBudget, asLogTime, asOffset } from '#kernel';
import { MapView } from '#maps';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import type { HostedPartition, PartitionHost } from './hosted-partition.js';
import type { HostedView } from './hosted-view.js';
import { forgetDeletions, placeOfKey } from './key-places.js';

const partitionWith = (partition: number, deleted: readonly string[]): HostedPartition => {
  const deletions = new Map(deleted.map((key) => [key, asLogTime(2)]));
  const origin = { deletions, forgetDeletion: (key: string): void => void deletions.delete(key) };
  return { partition, view: new MapView(), origin, backlog: { commitOffset: 0 } } as HostedPartition;
};

test('a deletion is forgotten once all partitions are loaded, unless it hides an entry of another one', async () => {
  const time = new VirtualTime();
  const host = { clock: time, scheduler: time, share: new TurnBudget({ clock: time, scheduler: time }, 4) };
  const [first, second] = [partitionWith(0, ['moved', 'plain']), partitionWith(1, [])];
  const key = Buffer.from('moved');
  second.view.set(key, { value: key, isComputed: false }, { offset: asOffset(1), logTime: asLogTime(1) });
  const view = { partitions: [first, null] } as HostedView;
  const subscription = forgetDeletions(first, view, host as unknown as PartitionHost).subscribe();
  await time.advance(180_000);
  expect([...first.origin!.deletions.keys()]).toEqual(['moved', 'plain']);
  view.partitions[1] = second;
  await time.advance(180_000);
  expect([...first.origin!.deletions.keys()]).toEqual(['moved']);
  expect(placeOfKey([first, second], key)).toBe(0);
  subscription.unsubscribe();
});
