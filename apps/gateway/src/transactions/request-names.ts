import { createHash } from 'node:crypto';

/** Returns a short text by which the coordinator knows a request's content or idempotency key. */
export const digestOf = (content: string | Uint8Array): string =>
  createHash('sha256').update(content).digest('base64url').slice(0, 22);

/** Names an entry among those of all topics. A topic's name has no slash. */
export const entryName = (topic: string, key: Uint8Array): string =>
  `${topic}/${Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')}`;
