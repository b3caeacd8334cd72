const ofBase64 = (base64: string): Uint8Array =>
  Uint8Array.from(atob(base64.replaceAll('-', '+').replaceAll('_', '/')), (char) => char.charCodeAt(0));

/** Whether a text is Base64 or base64url, with or without padding. */
export const isBase64 = (text: string): boolean => /^([\w+/-]{4})*([\w+/-]{2}(==)?|[\w+/-]{3}=?)?$/.test(text);

export const toBase64 = (bytes: Uint8Array): string => {
  let text = '';
  for (const byte of bytes) text += String.fromCharCode(byte);
  return btoa(text);
};

const toUrl = (base64: string): string => base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

/** Returns the number of bytes that a Base64 text encodes. */
export const sizeOfBase64 = (base64: string): number => Math.floor((base64.replace(/=+$/, '').length * 3) / 4);

/** Returns the key of a record or an entry in base64url, as URLs have it; null if there is no key. */
export const keyOf = (item: { readonly key?: string | null; readonly keyBase64?: string }): string | null => {
  if (item.keyBase64 !== undefined) return toUrl(item.keyBase64);
  return typeof item.key === 'string' ? keyOfText(item.key) : null;
};

export const keyOfText = (text: string): string => toUrl(toBase64(new TextEncoder().encode(text)));

/** Returns, in Base64, a key that sorts after all keys in the folder: UTF-8 never contains the byte 0xff. */
export const keyAfterFolder = (folder: string): string =>
  toBase64(new Uint8Array([...new TextEncoder().encode(folder), 0xff]));

/** Formats a key for display: text with its invisible characters escaped, other bytes as hex. */
export const keyText = (key: string): string => {
  const bytes = ofBase64(key);
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    // eslint-disable-next-line no-control-regex
    return text.replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g, (char) => {
      const known = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }[char];
      return known ?? `\\u{${char.charCodeAt(0).toString(16)}}`;
    });
  } catch {
    return `0x${[...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join('')}`;
  }
};

/** Returns the key as unescaped text; null if it is not valid UTF-8. */
export const plainKey = (key: string): string | null => {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(ofBase64(key));
  } catch {
    return null;
  }
};

export interface ShownValue {
  readonly value?: unknown;
  readonly valueBase64?: string;
  readonly contentType?: string;
}

/** Returns the Base64 of a binary value. A text with a wrong content type may have both fields, and counts as text. */
export const bytesOnly = ({ value, valueBase64 }: ShownValue): string | undefined =>
  value === undefined ? valueBase64 : undefined;
