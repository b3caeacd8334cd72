import { CONVERSION_BYTES_PER_VIEW_BYTE, MEMORY_REMEDY, TidelineError, roughByteSize, type NodeId } from '#kernel';
import type { Beat } from '#wire';
import type { TopicEntry } from './records.js';
import { viewBytesOf } from './room.js';

/**
 * Checks that each host can rebuild the topic's largest partition beside the old view, as it must when the topic becomes compacted. The
 * host would otherwise wait for room, and so would the readers of older records. Errors: `no-room`
 */
export const checkConversionRoom = ({ name, partitions }: TopicEntry, beats: ReadonlyMap<NodeId, Beat>): void => {
  for (const [node, beat] of beats) {
    const { views, memory, viewBytesMax = memory.size } = beat;
    const copies = views.find((view) => view.name === name)?.copies.filter(({ group }) => partitions.includes(group));
    const bytes = Math.ceil(Math.max(0, ...(copies ?? []).map((copy) => copy.bytes)) * CONVERSION_BYTES_PER_VIEW_BYTE);
    const free = Math.max(0, viewBytesMax - viewBytesOf(beat));
    if (bytes <= free) continue;
    const message =
      `compacting ${name} rebuilds its view beside the old one, which needs ${roughByteSize(bytes - free)} more than ` +
      `--memory-max leaves on node ${node}. ${MEMORY_REMEDY}`;
    throw new TidelineError('no-room', message, { details: { node, bytes, free } });
  }
};
