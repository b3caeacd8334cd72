import { ByteWriter, type ByteReader } from '#kernel';

/*
 * Converting the name of an op between text and bytes costs about as much as a simple command, so both directions are cached.
 * Clients choose the names, so the caches are bounded.
 */
const NAMES_MAX = 1024;
const NAME_LENGTH_MAX = 32;

const encodedNames = new Map<string, Uint8Array>();
/** Names by the hash of their bytes. A name replaces an earlier one with the same hash. */
const decodedNames: string[] = Array<string>(NAMES_MAX).fill('');

/** Returns the name with its length in front. */
export const encodeName = (name: string): Uint8Array => {
  const known = encodedNames.get(name);
  if (known !== undefined) return known;
  const encoded = Uint8Array.from(new ByteWriter(NAME_LENGTH_MAX).string(name).finish());
  if (encodedNames.size === NAMES_MAX) encodedNames.clear();
  if (name.length <= NAME_LENGTH_MAX) encodedNames.set(name, encoded);
  return encoded;
};

/** Reads like `reader.string()`. @throws TidelineError `malformed-frame` */
export const readName = (reader: ByteReader): string => {
  const { buffer, position, remaining } = reader;
  const length = buffer[position];
  if (!(length <= NAME_LENGTH_MAX && length < remaining)) return reader.string();
  const start = position + 1;
  let hash = length;
  for (let i = 0; i < length; i++) {
    if (buffer[start + i] >= 0x80) return reader.string();
    hash = (hash * 31 + buffer[start + i]) % NAMES_MAX;
  }
  const known = decodedNames[hash];
  let isKnown = known.length === length;
  for (let i = 0; isKnown && i < length; i++) isKnown = known.charCodeAt(i) === buffer[start + i];
  if (!isKnown) return (decodedNames[hash] = reader.string());
  reader.position = start + length;
  return known;
};
