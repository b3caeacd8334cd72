import { describe, expect, test } from '@jest/globals';
import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
import { topic, type OutputOf, type ValueTopic } from '#views';
import { EditedValue } from './unknown-fields.js';

type Edit<Topic extends ValueTopic> = (value: OutputOf<Topic['value']>) => unknown;

const textAfter = <Topic extends ValueTopic>(declared: Topic, stored: string, edit: Edit<Topic>): string => {
  const edited = new EditedValue(declared, { key: 'k', type: null }, Buffer.from(stored));
  return Buffer.from(edited.encode(edit(edited.value)).bytes).toString();
};
const after = <Topic extends ValueTopic>(declared: Topic, stored: unknown, edit: Edit<Topic>): unknown =>
  JSON.parse(textAfter(declared, JSON.stringify(stored), edit));

const users = topic('users', {
  value: z.object({ bio: z.string().optional(), home: z.object({ city: z.string() }).optional() }),
});

test.each([
  ['zod', z.object({ bio: z.string(), home: z.object({ city: z.string() }) })],
  ['valibot', v.object({ bio: v.string(), home: v.object({ city: v.string() }) })],
  ['ArkType', type({ bio: 'string', home: { city: 'string' } }).onDeepUndeclaredKey('delete')],
])('the fields that a schema of %s strips are kept, also in an object that is replaced', (_, value) => {
  const stored = { bio: '', isBanned: true, home: { city: 'Oslo', zip: null } };
  expect(after(topic('t', { value }), stored, () => ({ bio: 'hi', home: { city: 'Bergen' } }))).toEqual({
    bio: 'hi',
    isBanned: true,
    home: { city: 'Bergen', zip: null },
  });
});

test('a known field that is removed stays removed, with all that is in it', () => {
  expect(after(users, { bio: 'hi', home: { city: 'Oslo', zip: 1 }, n: 1 }, () => ({}))).toEqual({ n: 1 });
});

test('a long number keeps its digits', () => {
  const stored = '{"bio":"","ids":[9007199254740993,"9007199254740993"]}';
  expect(textAfter(users, stored, (user) => user)).toBe(stored);
});

describe('an element of an array', () => {
  const item = z.object({ id: z.int().optional(), sku: z.string(), n: z.int() });
  const carts = topic('carts', { value: z.object({ items: z.array(item), saved: z.array(item).optional() }) });
  const [a, b, c] = [
    { sku: 'a', n: 1, gift: true },
    { sku: 'b', n: 1 },
    { sku: 'c', n: 1, gift: false },
  ];
  const cart = { items: [a, b, c] };

  test.each<[string, Edit<typeof carts>, object]>([
    ['others are removed', ({ items }) => ({ items: items.slice(1) }), { items: [b, c] }],
    ['they are reordered', ({ items }) => ({ items: items.toReversed() }), { items: [c, b, a] }],
    ['it is changed in place', (old) => (old.items[0].n++, old), { items: [{ ...a, n: 2 }, b, c] }],
    [
      'it is spread',
      ({ items }) => ({ items: [{ ...items[2], sku: 'z', n: 9 }] }),
      { items: [{ ...c, sku: 'z', n: 9 }] },
    ],
    ['it is cloned', ({ items }) => ({ items: structuredClone(items).slice(1) }), { items: [b, c] }],
    ['it moves to another array', ({ items }) => ({ items: [b], saved: [items[0]] }), { items: [b], saved: [a] }],
    [
      'a like one is added',
      ({ items }) => ({ items: [{ sku: 'd', n: 1 }, ...items] }),
      { items: [{ sku: 'd', n: 1 }, a, b, c] },
    ],
    ['all are replaced', () => ({ items: [{ sku: 'd', n: 4 }] }), { items: [{ sku: 'd', n: 4 }] }],
  ])('keeps its own fields, and gives them to no other, if %s', (_, edit, expected) => {
    expect(after(carts, cart, edit)).toEqual(expected);
  });

  test('that is rebuilt is known by its id', () => {
    const items = [2, 1].map((id) => ({ id, sku: 'a', n: 2 }));
    expect(after(carts, { items: [{ id: 1, ...a }] }, () => ({ items }))).toEqual({
      items: [items[0], { ...items[1], gift: true }],
    });
  });

  test('that may have been rebuilt, and has no id, has the write refused', () => {
    expect(() => after(carts, cart, () => ({ items: [{ sku: 'a', n: 2 }] }))).toThrow(
      'key "k", field items: a stored element has the field "gift", which this schema does not know',
    );
  });
});

describe('a field that was renamed', () => {
  const value = z.object({ fullName: z.string().optional() });
  const upgrades: [string, (stored: Record<string, string>) => object][] = [
    ['removes it', ({ name, ...rest }) => ({ fullName: name, ...rest })],
    ['leaves it in', (stored) => ({ ...stored, fullName: stored['fullName'] ?? stored['name'] })],
    ['builds a new object', (stored) => ({ fullName: stored['fullName'] ?? stored['name'] })],
  ];

  test.each(upgrades)('does not come back, while others are kept, if the upgrade %s', (_, upgrade) => {
    const renamed = topic('t', { value, upgrade });
    const stored = { name: 'Ann', isBanned: true };
    expect(after(renamed, stored, (user) => user)).toEqual({ fullName: 'Ann', isBanned: true });
    expect(after(renamed, { ...stored, fullName: 'A' }, () => ({}))).toEqual({ isBanned: true });
  });

  test('by the schema itself does not undo a change', () => {
    const renaming = z.preprocess(
      (old: { name?: string; fullName?: string | undefined }) => (old.name ? { fullName: old.name } : old),
      value,
    );
    const edited = after(topic('t', { value: renaming }), { name: 'Ann', n: 1 }, () => ({ fullName: 'Bo' }));
    expect(edited).toEqual({ fullName: 'Bo', n: 1 });
  });
});

test('a field that the upgrade removes is gone, in every element of a long array', () => {
  let upgrades = 0;
  const lists = topic('lists', {
    value: z.array(z.object({ n: z.int() })),
    upgrade: (stored: { n: number; legacy?: true }[]) => (
      upgrades++,
      stored.map(({ legacy: _legacy, ...rest }) => rest)
    ),
  });
  const expected = Array.from({ length: 2000 }, (_, n) => ({ n, later: n }));
  const stored = expected.map((element) => ({ ...element, legacy: true }));
  expect(after(lists, stored, (list) => list)).toEqual(expected);
  expect(upgrades).toBeLessThan(10);
});

test('a field that a strict schema would refuse is not kept', () => {
  const strict = topic('t', { value: z.strictObject({ n: z.int() }), upgrade: ({ n }) => ({ n }) });
  expect(after(strict, { n: 1, legacy: true }, (old) => old)).toEqual({ n: 1 });
});
