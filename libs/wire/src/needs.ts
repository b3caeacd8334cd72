/**
 * The needs at the end of a commit marker or of a seal. They take the rest of the payload, so a batch of 0.5.0 has none:
 *
 *     any number of:  varint partition key (`partitionKeyOf`) · varint offset
 */
import type { ByteReader, ByteWriter, Needs } from '#kernel';

export const writeNeeds = (to: ByteWriter, needs: Needs): ByteWriter => {
  for (const { partitionKey, offset } of needs) to.varint(partitionKey).varint(offset);
  return to;
};

export const readNeeds = (from: ByteReader): Needs => {
  const needs: Needs[number][] = [];
  while (from.remaining > 0) needs.push({ partitionKey: from.varint(), offset: from.varint() });
  return needs;
};
