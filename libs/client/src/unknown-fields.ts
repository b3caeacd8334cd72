import { randomUUID } from 'node:crypto';
import { JSON_TYPE, isTidelineError } from '#kernel';
import { checkedValue, copyOfValue, hasMembers, invalidValue, membersBeyond, storedJson, unrounded } from '#views';
import { upgradeOf, upgraded, writtenValue, type Members, type RecordName, type ValueTopic } from '#views';
import { encodeValue } from './topic-records.js';
import { TypedValue } from './values.js';

/*
 * A schema strips the fields that it does not know, which may be those of a later release. A value that is read, changed and written back
 * gets them again:
 *
 *     stored ── upgrade, schema ──► value ── the user's function ──► next ── schema ──► output ──► stored
 *        └────────────────────────────────────── the rest ────────────────────────────────┘
 *
 * An object's rest returns to the object at the same place. An array's elements move, so each that has a rest carries it under a symbol,
 * which a spread copies. A field is not kept if `upgrade` reads or removes it, or if it would change what readers get.
 */

/** The fields that a schema has stripped from an object or an array, at any depth. */
interface Rest {
  readonly depth: number;
  readonly fields: ReadonlyMap<string, unknown>;
  /** The rests of an object's members, or of an array's elements by their indexes. */
  readonly inner: ReadonlyMap<string, Rest>;
  /** Copies of an array's elements, as they were read. */
  readonly elements: readonly unknown[] | null;
}

/** Fields of one name at one depth are kept or dropped together, so that a long array costs no more trials than a short one. */
type Group = `${number} ${string}`;
const groupOf = (depth: number, name: string): Group => `${depth} ${name}`;
const nameOf = (group: Group): string => group.slice(group.indexOf(' ') + 1);

const REST = Symbol('tideline.unknown-fields');
const ID_NAMES = ['id', '_id', 'uuid', 'key'];
/** The prefix of a name that no `upgrade` knows. */
const STRANGE = '\0';
/** The prefix of a text that stands for a whole number whose digits a double would change. */
const DIGITS = randomUUID();
const MARKED_DIGITS = new RegExp(`"${DIGITS}(-?\\d+)"`, 'g');

/** Returns null if the schema has stripped nothing. */
const restOf = (stored: unknown, value: unknown, depth: number): Rest | null => {
  const isArray = Array.isArray(stored) && Array.isArray(value) && stored.length === value.length;
  if (!isArray && !(hasMembers(stored) && hasMembers(value) && !(Symbol.iterator in value))) return null;
  let fields: Map<string, unknown> | undefined;
  let inner: Map<string, Rest> | undefined;
  for (const name of Object.keys(stored as Members)) {
    const [member, known] = [(stored as Members)[name], (value as Members)[name]];
    if (!Object.hasOwn(value as Members, name)) (fields ??= new Map()).set(name, member);
    const rest = typeof known === 'object' && known !== member ? restOf(member, known, depth + 1) : null;
    if (rest === null) continue;
    (inner ??= new Map()).set(name, rest);
    // A frozen element takes no mark, and is found by its contents.
    if (isArray) Reflect.set(known as object, REST, () => rest);
  }
  if (fields === undefined && inner === undefined) return null;
  const elements = isArray ? (copyOfValue(value) as unknown[]) : null;
  return { depth, fields: fields ?? new Map(), inner: inner ?? new Map(), elements };
};

const markOf = (given: unknown): Rest | undefined => (given as { [REST]?: () => Rest } | null | undefined)?.[REST]?.();

const groupsOf = ({ depth, fields, inner }: Rest, groups = new Set<Group>()): Set<Group> => {
  for (const name of fields.keys()) groups.add(groupOf(depth, name));
  for (const rest of inner.values()) groupsOf(rest, groups);
  return groups;
};

/** Returns as many of the groups as pass together. Most often all do, which takes one trial. */
const passing = (groups: readonly Group[], passes: (tried: Set<Group>) => boolean, taken: Group[] = []): Group[] => {
  if (groups.length === 0 || passes(new Set([...taken, ...groups]))) return [...taken, ...groups];
  if (groups.length === 1) return taken;
  const half = groups.length >> 1;
  return passing(groups.slice(half), passes, passing(groups.slice(0, half), passes, taken));
};

/** Returns a copy of a stored value in which these fields have strange names. */
const disguised = (stored: unknown, { depth, fields, inner }: Rest, groups: ReadonlySet<Group>): unknown => {
  const within = (member: unknown, name: string): unknown =>
    inner.has(name) ? disguised(member, inner.get(name)!, groups) : member;
  if (Array.isArray(stored)) return stored.map((element, i) => within(element, String(i)));
  return Object.fromEntries(
    Object.entries(stored as Members).map(([name, member]) =>
      fields.has(name) && groups.has(groupOf(depth, name)) ? [STRANGE + name, member] : [name, within(member, name)],
    ),
  );
};

const namesBeyond = (value: unknown, other: unknown): string[] =>
  membersBeyond(value, other)?.map(({ path }) => path.at(-1) ?? '') ?? [];

/** Returns a copy in which long whole numbers are marked texts. `exact` has their digits. */
const withDigits = (stored: unknown, exact: unknown): unknown => {
  if (typeof stored === 'number' && typeof exact === 'string') return DIGITS + exact;
  if (stored === exact || typeof stored !== 'object' || stored === null) return stored;
  if (Array.isArray(stored)) return stored.map((element, i) => withDigits(element, (exact as unknown[])[i]));
  return Object.fromEntries(
    Object.entries(stored).map(([name, member]) => [name, withDigits(member, (exact as Members)[name])]),
  );
};

const idOf = (element: unknown): string | undefined => {
  const name = hasMembers(element) ? ID_NAMES.find((each) => element[each] !== undefined) : undefined;
  return name && JSON.stringify([name, (element as Members)[name]]);
};

const partsOf = (element: unknown): string[] => Object.entries(element ?? {}).map((member) => JSON.stringify(member));

/** A field of the rest, and the object of the output that it returns to. */
interface Placed {
  readonly into: Members;
  readonly name: string;
  readonly value: unknown;
  readonly group: Group;
}

/** An element of an array as it was read. */
interface Element {
  readonly element: unknown;
  readonly rest: Rest | undefined;
}

/** Finds the objects of an output that the fields of a rest return to. */
class Placement {
  readonly placed: Placed[] = [];
  /** The rests of elements that may have been rebuilt, each with the path of its array. */
  readonly doubts = new Map<Rest, string>();
  readonly taken = new Set<Rest>();

  /** `given` is what the schema has made `output` of. It has the marks. */
  place(output: unknown, given: unknown, rest: Rest | undefined, path: string): void {
    if (typeof output !== 'object' || output === null) return;
    if (rest !== undefined) this.taken.add(rest);
    if (Array.isArray(output)) {
      const marked = Array.isArray(given) && given.length === output.length ? given : [];
      const rests = this.restsOf(output, marked, rest, path);
      for (const [i, element] of output.entries()) this.place(element, marked[i], rests[i], `${path}${i}.`);
      return;
    }
    const into = output as Members;
    const own = rest?.elements === null ? rest : undefined;
    for (const name of Object.keys(into))
      this.place(into[name], (given as Members | null | undefined)?.[name], own?.inner.get(name), `${path}${name}.`);
    for (const [name, value] of own?.fields ?? [])
      if (!Object.hasOwn(into, name)) this.placed.push({ into, name, value, group: groupOf(own!.depth, name) });
  }

  /** An element is known by its mark, else by its contents, else by its id. */
  private restsOf(output: unknown[], given: unknown[], array: Rest | undefined, path: string): (Rest | undefined)[] {
    const rests = output.map((_, i) => markOf(given[i]));
    if (!array?.elements) return rests;
    const found = new Set(rests);
    const left = new Set<Element>(
      array.elements
        .map((element, i) => ({ element, rest: array.inner.get(String(i)) }))
        .filter(({ rest }) => rest === undefined || !found.has(rest)),
    );
    const open = new Set([...output.keys()].filter((i) => rests[i] === undefined));
    for (const identify of [(element: unknown) => JSON.stringify(element), idOf]) {
      const byIdentity = new Map<string | undefined, Element[]>();
      for (const old of [...left].reverse()) {
        const identity = identify(old.element);
        if (byIdentity.get(identity)?.push(old) === undefined) byIdentity.set(identity, [old]);
      }
      byIdentity.delete(undefined);
      for (const i of open) {
        const old = byIdentity.get(identify(output[i]))?.pop();
        if (old === undefined) continue;
        rests[i] = old.rest;
        left.delete(old);
        open.delete(i);
      }
    }
    const parts = new Set([...open].flatMap((i) => (idOf(output[i]) === undefined ? partsOf(output[i]) : [])));
    for (const { element, rest } of left)
      if (rest !== undefined && partsOf(element).some((part) => parts.has(part))) this.doubts.set(rest, path);
    return rests;
  }
}

/** A stored value that is read in order to be written back. */
export class EditedValue {
  /** The value as its readers get it. */
  readonly value: unknown;
  private readonly stored: unknown;
  private readonly rest: Rest | null;

  /** @throws TidelineError `invalid-value` */
  constructor(
    readonly topic: ValueTopic,
    private readonly record: RecordName,
    bytes: Buffer,
  ) {
    this.stored = storedJson(topic, record, bytes);
    this.value = checkedValue(topic, record, this.stored);
    this.rest = restOf(this.stored, this.value, 0);
    const exact = this.rest === null ? this.stored : unrounded(this.stored, bytes.toString());
    if (exact !== this.stored) this.rest = restOf(withDigits(this.stored, exact), this.value, 0);
  }

  /** Encodes the next value, with the stored fields that the schema does not know. @throws TidelineError `invalid-value` */
  encode(next: unknown): TypedValue {
    const { topic, record, rest } = this;
    if (rest === null) return encodeValue(topic, record, next).stored;
    // The copy has no marks, which some schemas would refuse.
    const { stored: plain, parsed } = encodeValue(topic, record, copyOfValue(next));
    const output: unknown = JSON.parse(Buffer.from(plain.bytes).toString());
    const placement = new Placement();
    placement.place(output, next, rest, '');
    const used = this.usedByUpgrade(rest);
    this.checkDoubts(placement, used);
    const { placed } = placement;
    const bytesWith = (groups: ReadonlySet<Group>): Buffer => {
      for (const { into, name, value, group } of placed) into[name] = groups.has(group) ? value : undefined;
      return Buffer.from(JSON.stringify(output).replace(MARKED_DIGITS, '$1'));
    };
    const groups = [...new Set(placed.map(({ group }) => group))].filter((group) => !used.has(group));
    const kept = passing(groups, (tried) => this.isReadAs(bytesWith(tried), parsed));
    return kept.length === 0 ? plain : new TypedValue(bytesWith(new Set(kept)), JSON_TYPE);
  }

  /** Finds the fields that `upgrade` knows by name: it treats a field of another name differently. */
  private usedByUpgrade(rest: Rest): ReadonlySet<Group> {
    const { topic, stored } = this;
    if (upgradeOf(topic, null) === undefined) return new Set();
    const usual = upgraded(topic, null, stored);
    const used = groupsOf(rest);
    const unused = passing([...used], (groups) => {
      const tried = upgraded(topic, null, disguised(stored, rest, groups));
      if (!('value' in usual && 'value' in tried)) return false;
      const names = new Set(Array.from(groups, nameOf));
      const lost = new Set(namesBeyond(usual.value, tried.value));
      const isPassedOn = (name: string): boolean => name.startsWith(STRANGE) && lost.has(name.slice(STRANGE.length));
      return [...lost].every((name) => names.has(name)) && namesBeyond(tried.value, usual.value).every(isPassedOn);
    });
    for (const group of unused) used.delete(group);
    return used;
  }

  /** To guess would either lose an element's fields, or give them to another element. */
  private checkDoubts({ doubts, taken }: Placement, used: ReadonlySet<Group>): void {
    for (const [rest, path] of doubts) {
      const group = taken.has(rest) ? undefined : [...groupsOf(rest)].find((each) => !used.has(each));
      if (group === undefined) continue;
      const name = JSON.stringify(nameOf(group).slice(0, 128));
      const problem = `a stored element has the field ${name}, which this schema does not know, and a new element may or may not be meant for it: change an element as { ...element, … }, or replace the whole value with set`;
      throw invalidValue(this.topic, this.record, { field: path === '' ? null : path.slice(0, -1), problem });
    }
  }

  private isReadAs(bytes: Buffer, parsed: unknown): boolean {
    const { topic, record } = this;
    try {
      const stored = storedJson(topic, record, bytes);
      writtenValue(topic, record, stored);
      const read = checkedValue(topic, record, stored);
      return membersBeyond(read, parsed) === null && membersBeyond(parsed, read) === null;
    } catch (error) {
      if (isTidelineError(error, 'invalid-value')) return false;
      throw error;
    }
  }
}
