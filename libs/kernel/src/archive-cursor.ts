import { createHash } from 'node:crypto';
import { TidelineError } from './errors.js';

/**
 * The digest stands for the key in indexes: a Postgres index entry holds at most 2.7 kB, and a key may be longer. It is SHA-256, because
 * after a collision the second entry would be dropped as a duplicate.
 */
export const keyDigest = (key: Uint8Array): Buffer => createHash('sha256').update(key).digest();

/** A position in the sort order of an archive query. */
export interface ArchivePosition {
  readonly expiresAt: number;
  readonly partition: number;
  readonly offset: number;
  readonly keyDigest: Buffer;
}

export const encodeCursor = (at: ArchivePosition): string =>
  `${at.expiresAt}.${at.partition}.${at.offset}.${at.keyDigest.toString('base64url')}`;

export function decodeCursor(cursor: string): ArchivePosition {
  const match = /^(\d{1,16})\.(\d{1,10})\.(\d{1,16})\.([A-Za-z0-9_-]{43})$/.exec(cursor);
  const [expiresAt, partition, offset] = (match ?? []).slice(1, 4).map(Number);
  if (!match || !Number.isSafeInteger(expiresAt) || !Number.isSafeInteger(offset)) {
    throw new TidelineError('bad-request', 'the cursor is not one this server gave out');
  }
  return { expiresAt, partition, offset, keyDigest: Buffer.from(match[4], 'base64url') };
}
