import { toBase64 } from './bytes';
import { collectionOf } from './collections';
import { parseExact } from './exact-json';

export interface StoredEntry {
  readonly value?: unknown;
  readonly valueBase64?: string;
  /** The offset of the record that wrote the entry. In a derived view, it is a hash of the row. */
  readonly offset: number;
  readonly contentType: string;
  readonly expiresAt: number | null;
  /** The cause of the entry's removal; null if it is live. */
  readonly removed: string | null;
  /** The value if it can be edited as text; null for bytes and for collections. */
  readonly text: string | null;
}

/** Decodes the body as text if it is valid UTF-8, and as JSON if its content type says so. A collection's body is not read. */
export const readEntry = async (response: Response): Promise<StoredEntry> => {
  const contentType = response.headers.get('content-type') ?? '';
  const expires = response.headers.get('tideline-expires-at');
  const facts = {
    offset: Number(response.headers.get('etag')?.replaceAll('"', '')),
    contentType,
    expiresAt: expires === null ? null : Date.parse(expires),
    removed: response.headers.get('tideline-removed'),
  };
  if (collectionOf(contentType) !== null) {
    await response.body?.cancel();
    return { ...facts, text: null };
  }
  const bytes = new Uint8Array(await response.arrayBuffer());
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    if (/json\s*(;|$)/i.test(contentType)) {
      try {
        return { ...facts, value: parseExact(text), text };
      } catch {
        // A value that is not valid JSON despite its content type is shown as text.
      }
    }
    return { ...facts, value: text, text };
  } catch {
    return { ...facts, valueBase64: toBase64(bytes), text: null };
  }
};
