import { randomBytes } from 'node:crypto';

/** Returns 72 random bits as 12 characters. Every item of an index holds a key, so short keys save memory. */
export const newId = (): string => randomBytes(9).toString('base64url');

/** Returns the title's words and the article's id, so that two articles may have one title. */
export const slugOf = (title: string, id: string): string =>
  [...(title.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []), id].join('-');
