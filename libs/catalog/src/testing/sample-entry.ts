import { asLogTime, asOffset, asPartitionId } from '#kernel';
import type { ArchiveEntry } from '../archive.js';

export const entry: ArchiveEntry = {
  view: 'v',
  partition: asPartitionId(0),
  key: Buffer.from('k'),
  offset: asOffset(1),
  value: Buffer.from('v'),
  logTime: asLogTime(1),
  expiresAt: asLogTime(2),
  evicted: false,
};
