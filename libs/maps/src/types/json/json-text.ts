import { isUtf8 } from 'node:buffer';
import { JSON_DEPTH_MAX } from '#kernel';

export type Json = null | boolean | number | string | Json[] | JsonObject;
export interface JsonObject {
  [member: string]: Json;
}

const UNSAFE = new Set(['__proto__', 'constructor', 'prototype']);
const OPENING_BRACKETS = ['{', '['];

export const isSafeMember = (name: string): boolean => !UNSAFE.has(name);

/**
 * Parses JSON text, or returns its problem. Depth is checked before parsing, because the depth at which the engine's stack overflows
 * differs from host to host. `text` is the decoded bytes, if the caller needs them too.
 */
export const parseJson = (
  bytes: Buffer,
  text = bytes.toString(),
): { readonly value: Json } | { readonly problem: string } => {
  if (text.includes('\ufffd') && !isUtf8(bytes)) return { problem: 'is not UTF-8' };
  if (mayBeTooDeep(text) && depthOfText(bytes) > JSON_DEPTH_MAX)
    return { problem: `is nested deeper than ${JSON_DEPTH_MAX}` };
  let value: Json;
  try {
    value = JSON.parse(text) as Json;
  } catch {
    return { problem: 'is not JSON text (text is written with its quotes)' };
  }
  const flaws = flawsOf(value);
  if (flaws & UNSAFE_MEMBER) return { problem: `has a member named one of ${[...UNSAFE].join(', ')}` };
  if (flaws & INFINITE_NUMBER) return { problem: 'has a number beyond a double' };
  return { value };
};

/** Whether the text has enough opening brackets to be nested too deeply. The engine finds those far faster than `depthOfText` reads a text. */
export const mayBeTooDeep = (text: string): boolean => {
  if (text.length <= JSON_DEPTH_MAX) return false;
  let brackets = 0;
  for (const bracket of OPENING_BRACKETS)
    for (let at = text.indexOf(bracket); at >= 0; at = text.indexOf(bracket, at + 1))
      if (++brackets > JSON_DEPTH_MAX) return true;
  return false;
};

/** How deep JSON text is nested. */
export const depthOfText = (bytes: Buffer): number => {
  let depth = 0;
  let deepest = 0;
  let inText = false;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i];
    if (inText) {
      if (byte === 0x5c) i++;
      else if (byte === 0x22) inText = false;
    } else if (byte === 0x22) inText = true;
    else if (byte === 0x5b || byte === 0x7b) deepest = Math.max(deepest, ++depth);
    else if (byte === 0x5d || byte === 0x7d) depth--;
  }
  return deepest;
};

export const isObject = (value: Json | undefined): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const UNSAFE_MEMBER = 1;
const INFINITE_NUMBER = 2;

/** Returns the flags of all that a parsed value must not have. It allocates nothing, since it runs for every record of a declared topic. */
const flawsOf = (value: Json): number => {
  if (typeof value !== 'object') return value === Infinity || value === -Infinity ? INFINITE_NUMBER : 0;
  let flaws = 0;
  if (Array.isArray(value)) for (const element of value) flaws |= flawsOf(element);
  else for (const name in value) flaws |= (UNSAFE.has(name) ? UNSAFE_MEMBER : 0) | flawsOf(value![name]);
  return flaws;
};

export const depthOfValue = (value: Json): number =>
  typeof value !== 'object' || value === null
    ? 0
    : 1 + Object.values(value).reduce<number>((deepest, one) => Math.max(deepest, depthOfValue(one)), 0);

/** Parses a JSON Pointer (RFC 6901) into tokens, or returns null. '' is the whole document, '/a/0' the first element of member a. */
export const pointerOf = (bytes: Buffer): string[] | null => {
  if (!isUtf8(bytes)) return null;
  const text = bytes.toString();
  if (text === '') return [];
  if (text[0] !== '/' || /~(?![01])/.test(text)) return null;
  const tokens = text
    .slice(1)
    .split('/')
    .map((token) => token.replaceAll('~1', '/').replaceAll('~0', '~'));
  return tokens.every(isSafeMember) ? tokens : null;
};

const INDEX = /^(0|[1-9]\d{0,9})$/;

/** The index that a token means in an array; null: none. */
export const indexOf = (token: string): number | null => (INDEX.test(token) ? Number(token) : null);

const child = (value: Json | undefined, token: string): Json | undefined => {
  if (Array.isArray(value)) {
    const index = indexOf(token);
    return index === null ? undefined : value[index];
  }
  return isObject(value) && Object.hasOwn(value, token) ? value[token] : undefined;
};

/** Returns the value at a path of the document; undefined: there is none. */
export const valueAt = (document: Json | undefined, tokens: readonly string[]): Json | undefined => {
  let value = document;
  for (const token of tokens) value = child(value, token);
  return value;
};
