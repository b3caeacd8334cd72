/**
 * A hash of all that decides a function's results: its text, and the values of the variables that it uses, of which functions are hashed in
 * the same way. Of `config.tenant`, only that member counts, so that another member may change or differ between nodes.
 *
 * Clusters store these hashes. A change in how they are made has every filtered table copied again.
 */
import { createHash } from 'node:crypto';
import { types } from 'node:util';
import type { Boundary } from '#views';
import { freeNamesOf, scopesOf } from './closures.js';

const VALUES_MAX = 500_000;
const FUNCTIONS_MAX = 200;
const HASH_CHARS = 16;

/** These count by their names alone, because their code differs between versions of Node. */
const STANDARD_GLOBALS = new Set(
  `Array BigInt Boolean Buffer Date Error Intl JSON Map Math Number Object Promise RangeError Reflect RegExp Set String Symbol TextDecoder
  TextEncoder TypeError URL URLSearchParams Uint8Array atob btoa console decodeURI decodeURIComponent encodeURI encodeURIComponent isFinite
  isNaN parseFloat parseInt structuredClone`.split(/\s+/),
);
const MEMBER = /\s*\??\.\s*([\p{ID_Continue}$]+)|(?:\?\.)?\[['"]([\w-]+)['"]\]/gu;
const LOCAL_TIME = /\.[gs]et(FullYear|Month|Date|Day|Hours|Minutes)\(/;
/** Stands for `this` and `super` in a text, so that they are found as variables are. */
const THIS = '__this';
/** Names the hashed function itself in a message. */
const ROOT = 'the function';

export const isObject = (value: unknown): value is Record<PropertyKey, unknown> => Object(value) === value;
export const textOfFunction = (code: unknown): string =>
  Function.prototype.toString.call(code).replaceAll('\r\n', '\n');
export const shortHashOf = (parts: unknown): string =>
  createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, HASH_CHARS);

const isNative = (code: unknown): boolean =>
  typeof code === 'function' && textOfFunction(code).endsWith('{ [native code] }');
const withNamedThis = (code: unknown): string => textOfFunction(code).replaceAll(/\b(this|super)\b/g, THIS);

/** Returns the members that follow each use of a variable, as `['env', 'TENANT']` for `process`. */
const pathsOf = (text: string, name: string): string[][] => {
  const variable = String.raw`(?<![\w$]|[^.]\.)${name.replaceAll('$', '\\$')}(?![\w$])`;
  return Array.from(text.matchAll(new RegExp(`${variable}((?:${MEMBER.source})*)`, 'gu')), ([, members]) =>
    Array.from(members.matchAll(MEMBER), ([, dotted, quoted]) => dotted ?? quoted),
  );
};

/** Reads a member inside the boundary, since a getter is the user's code. */
export const memberOf = (boundary: Boundary, owner: object, name: PropertyKey): unknown =>
  Object.getOwnPropertyDescriptor(owner, name)?.value ??
  boundary.run({ key: null, logTime: 0 }, () => Reflect.get(owner, name));

class Description {
  readonly parts: string[] = [];
  private readonly numbers = new Map<unknown, number>();
  private functions = 0;

  constructor(private readonly boundary: Boundary) {}

  /** `place` names the variable through which the value was reached. */
  add(value: unknown, place: string): void {
    const { parts, numbers } = this;
    if (parts.length > VALUES_MAX) throw new Error(`${place} has too many values`);
    if (!isObject(value)) return void parts.push(`${typeof value} ${String(value)}`);
    if (numbers.has(value)) return void parts.push(`object ${numbers.get(value)}`);
    numbers.set(value, numbers.size);
    // In a node's own process, `Date` is a proxy of ours.
    if (
      (types.isProxy(value) && !Object.is(value, Date)) ||
      [process, process.env, globalThis].includes(value as never)
    )
      throw new Error(`${place} is used as a whole, and not by the name of a member`);
    if (types.isDate(value)) parts.push(`date ${value.getTime()}`);
    else if (types.isRegExp(value)) parts.push(`pattern ${String(value)}`);
    else if (Array.isArray(value) || types.isSet(value) || types.isMap(value) || types.isTypedArray(value)) {
      parts.push(Object.prototype.toString.call(value));
      for (const item of value) this.add(item, place);
    } else if (isNative(value)) {
      const name = String(value['name']);
      const isStandard =
        STANDARD_GLOBALS.has(name) ||
        [Math, Number, Array, Object, JSON].some((owner) => Reflect.get(owner, name) === value);
      if (!isStandard) throw new Error(`${place} has a bound or native function`);
      parts.push(`native ${name}`);
    } else this.addObject(value, place);
    parts.push('end');
  }

  private addObject(object: object, place: string): void {
    const isFunction = typeof object === 'function';
    if (isFunction) this.addFunction(object, place);
    for (const name of Reflect.ownKeys(object)) {
      if (isFunction && ['name', 'length', 'arguments', 'caller'].includes(name as string)) continue;
      const { value, get } = Object.getOwnPropertyDescriptor(object, name) as { value?: unknown; get?: unknown };
      this.parts.push(`member ${String(name)}`);
      this.add(get ?? value, place);
    }
    // An object with hidden state, such as a WeakMap, is refused for the native methods of its prototype.
    const prototype = Object.getPrototypeOf(object) as object | null;
    const isPlain = prototype !== null && Object.hasOwn(prototype, 'isPrototypeOf');
    if (!isPlain && !isNative(prototype)) this.add(prototype, place);
  }

  private addFunction(code: object, place: string): void {
    if (++this.functions > FUNCTIONS_MAX) throw new Error(`${place} leads to more than ${FUNCTIONS_MAX} functions`);
    const text = withNamedThis(code);
    if (/\.#\w/.test(text) && text.includes(THIS)) throw new Error(`${place} has private fields`);
    this.parts.push(`function ${textOfFunction(code)}`);
    if (LOCAL_TIME.test(text)) this.parts.push(new Intl.DateTimeFormat().resolvedOptions().timeZone);
    const scopes = scopesOf(code);
    for (const name of freeNamesOf(text)) {
      // The `this` of a method is described by whoever has reached the method. The inspector does not show that of an arrow function.
      if (name === THIS && /^(\(|[\w$]+\s*=>)/.test(text)) throw new Error(`${place} uses this in an arrow function`);
      const scope = scopes.find((each) => Object.hasOwn(each, name));
      if (name === THIS || (scope === undefined && STANDARD_GLOBALS.has(name))) continue;
      const variable = memberOf(this.boundary, scope ?? globalThis, name);
      for (const path of pathsOf(text, name))
        this.addMember(variable, path, place === ROOT ? [name, ...path].join('.') : place);
    }
  }

  /** Adds the value at the end of a path. A method that uses its object, as in `countries.has`, counts with that object. */
  private addMember(owner: unknown, [name, ...rest]: readonly string[], place: string): void {
    if (name === undefined || !isObject(owner)) return this.add(owner, place);
    const member = memberOf(this.boundary, owner, name);
    if (isNative(member) || types.isTypedArray(owner)) return this.add(owner, place);
    this.addMember(member, rest, place);
    const isMethod = typeof member === 'function' && rest.length === 0 && !/^class\b/.test(textOfFunction(member));
    if (isMethod && withNamedThis(member).includes(THIS) && freeNamesOf(withNamedThis(member)).includes(THIS))
      this.add(owner, place);
  }
}

/** Returns the hash of a function, or of any other value. @throws Error that says which value cannot be read */
export const functionHashOf = (value: unknown, boundary: Boundary): string => {
  const description = new Description(boundary);
  description.add(value, ROOT);
  return shortHashOf(description.parts);
};
