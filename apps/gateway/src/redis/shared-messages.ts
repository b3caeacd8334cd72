import { ByteWriter } from '#kernel';
import { writeReply, type Reply } from '#redis';

/** A published message of this size is encoded once for all its subscribers. */
const SHARED_BYTES_MIN = 16 * 1024;

type Version = Parameters<typeof writeReply>[2];

const encodings = new WeakMap<Reply, Partial<Record<Version, Buffer>>>();

/** Returns the bytes that all subscribers get for a large published message, or null for any other reply. */
export const sharedBytesOf = (message: Reply, version: Version): Buffer | null => {
  const payload = message.tag === 'push' ? message.value.at(-1) : undefined;
  if (payload?.tag !== 'bytes' || payload.value.length < SHARED_BYTES_MIN) return null;
  const known = encodings.get(message) ?? {};
  if (known[version] === undefined) {
    const writer = new ByteWriter(payload.value.length + SHARED_BYTES_MIN);
    writeReply(writer, message, version);
    encodings.set(message, Object.assign(known, { [version]: writer.finish() }));
  }
  return known[version]!;
};
