import { CONTENT_TYPE_HEADER } from '#kernel';
import { commandsOfCollection } from '#maps';
import { RESTORE_ENTRY, type ExportedEntry } from '#wire';
import type { RecordToAppend } from './client-requests.js';

/** Returns the record that restores an exported entry with its remaining time to live, or null if the entry has expired. */
export const restoredRecord = (entry: ExportedEntry, nowMs: number): RecordToAppend | null => {
  const { key, value, expiresAt, contentType, dataType } = entry;
  if (expiresAt !== null && expiresAt <= nowMs) return null;
  return {
    key,
    value,
    ...(expiresAt !== null && { ttlMs: expiresAt - nowMs }),
    ...(contentType !== null && { headers: { [CONTENT_TYPE_HEADER]: contentType } }),
    ...(dataType !== null && { op: { name: RESTORE_ENTRY, args: [Buffer.from(dataType)] } }),
  };
};

/** Restores an exported collection too large for one record, as a delete and refilling commands. Null if expired or not a collection. */
export const refillingRecords = (entry: ExportedEntry, nowMs: number): readonly RecordToAppend[] | null => {
  const { key, value, expiresAt, dataType } = entry;
  if (expiresAt !== null && expiresAt <= nowMs) return null;
  const commands = dataType === null ? null : commandsOfCollection(dataType, value);
  const ttl = expiresAt === null ? {} : { ttlMs: expiresAt - nowMs };
  return commands && [{ key, value: null }, ...commands.map((op) => ({ key, op, ...ttl }))];
};
