/** Compares and copies values as JSON would store them, without making their texts. */

export type Members = Record<string, unknown>;

/** A member of a value, with the names that lead to it. The value as a whole has none. */
export interface Member {
  readonly path: string[];
  readonly value: unknown;
}

export const hasToJson = (value: unknown): value is { toJSON(): unknown } =>
  typeof value === 'object' && typeof (value as Members | null)?.['toJSON'] === 'function';

/** Whether JSON stores the value as an object with its members. */
export const hasMembers = (value: unknown): value is Members =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !hasToJson(value);

const asStored = (value: unknown): unknown => (hasToJson(value) ? value.toJSON() : value);

const joined = (found: Member[] | null, name: string | number, inner: Member[]): Member[] => {
  const all = found ?? [];
  for (const member of inner) {
    member.path.unshift(String(name));
    all.push(member);
  }
  return all;
};

/** Lists the members of `given` that `other` lacks or has with another value. Returns null, and allocates nothing, if there is none. */
export const membersBeyond = (given: unknown, other: unknown): Member[] | null => {
  if (given === other || given === undefined) return null;
  const value = asStored(given);
  const base = asStored(other);
  let found: Member[] | null = null;
  if (Array.isArray(value) && Array.isArray(base) && value.length === base.length) {
    for (let i = 0; i < value.length; i++) {
      const inner = membersBeyond(value[i], base[i]);
      if (inner !== null) found = joined(found, i, inner);
    }
  } else if (hasMembers(value) && hasMembers(base)) {
    for (const name in value) {
      const inner = membersBeyond(value[name], base[name]);
      if (inner !== null) found = joined(found, name, inner);
    }
  } else if (!Object.is(value, base)) return [{ path: [], value }];
  return found;
};

/** Copies the arrays and plain objects of a value. `leaf` gives what stands for any other part. */
export const copyOfValue = (value: unknown, leaf?: (part: unknown) => unknown): unknown => {
  if (Array.isArray(value)) return value.map((element) => copyOfValue(element, leaf));
  if (!hasMembers(value) || Object.getPrototypeOf(value) !== Object.prototype) return leaf ? leaf(value) : value;
  const copy: Members = {};
  // An assignment to __proto__ would replace the prototype.
  for (const name in value) if (name !== '__proto__') copy[name] = copyOfValue(value[name], leaf);
  return copy;
};

/** Returns the member at the path, or undefined. */
export const memberAt = (value: unknown, path: readonly string[]): unknown =>
  path.reduce((parent, name) => (parent as Members | null | undefined)?.[name], value);
