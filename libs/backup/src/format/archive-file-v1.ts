/**
 * The archived entries of one partition in a backup, in the order of their removal. Little endian.
 *
 *     file  = entry*
 *     entry = u32 length, itself included · varint length, key · varint length, value · u64 offset · u64 log time · u64 time of removal ·
 *             bool evicted · bool has a content type · string content type, if it has one
 */
import { ByteReader, ByteWriter, asLogTime, writeU32 } from '#kernel';
import type { ArchiveEntry } from '#catalog';
import type { EntryToArchive } from '#wire';

export const encodeArchived = (entries: readonly EntryToArchive[]): Buffer => {
  const out = new ByteWriter(1024);
  for (const { key, value, offset, logTime, expiresAt, evicted, contentType } of entries) {
    const start = out.position;
    out.u32(0).lengthPrefixed(key).lengthPrefixed(value).u64(offset).u64(logTime).u64(expiresAt!).bool(evicted);
    out.bool(contentType !== null);
    if (contentType !== null) out.string(contentType);
    writeU32(out.buffer, start, out.position - start);
  }
  return out.finish();
};

export const decodeArchived = (entry: Buffer): Omit<ArchiveEntry, 'view' | 'partition'> => {
  const reader = new ByteReader(entry, 4);
  return {
    key: reader.lengthPrefixed(),
    value: reader.lengthPrefixed(),
    offset: reader.offset(),
    logTime: asLogTime(reader.u64()),
    expiresAt: asLogTime(reader.u64()),
    evicted: reader.bool(),
    ...(reader.bool() && { contentType: reader.string() }),
  };
};
