import { repeatWithin } from '#kernel';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';

/** Keys sorted between two clock checks. */
const STEP_KEYS = 100;

/** Sorts the keys of a view that was scanned before its snapshot or its split, so that its first page need not wait. */
export const sortKeysAhead = (hosted: HostedPartition, host: Pick<PartitionHost, 'share'>): void => {
  const { view } = hosted;
  if (!view.isScanned) return;
  host.share.run((left) => {
    if (!hosted.isClosed && repeatWithin(left, () => !view.prepareScan(STEP_KEYS))) sortKeysAhead(hosted, host);
  });
};
