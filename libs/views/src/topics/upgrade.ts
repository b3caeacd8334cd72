import type { Misfit } from './schema.js';
import type { DeclaredTopic } from './topic.js';
import { copyOfValue } from './value-members.js';

export type UpgradeFunction = (stored: unknown, type: string | null) => unknown;

const PROBLEM_CHARS_MAX = 300;
const ASYNCHRONOUS = 'upgrade is asynchronous: it must return the value itself';

export const isOrdinaryFunction = (given: unknown): boolean =>
  typeof given === 'function' && given.constructor.name === 'Function';

/** Returns what is wrong with the option `upgrade`, or null. `events` is undefined for a topic of values. */
export const upgradeProblem = (upgrade: unknown, events: object | undefined): string | null => {
  const ordinary = 'must be an ordinary function (stored) => value, neither async nor a generator';
  if (upgrade === undefined || isOrdinaryFunction(upgrade)) return null;
  if (events === undefined || typeof upgrade !== 'object' || upgrade === null) return `upgrade ${ordinary}`;
  for (const [type, each] of Object.entries(upgrade)) {
    if (!Object.hasOwn(events, type)) return `upgrade names ${JSON.stringify(type)}, which is no declared event`;
    if (!isOrdinaryFunction(each)) return `upgrade.${type} ${ordinary}`;
  }
  return null;
};

/** Returns the function that upgrades records of this type, if there is one. */
export const upgradeOf = ({ upgrade }: DeclaredTopic, type: string | null): UpgradeFunction | undefined => {
  if (typeof upgrade !== 'object') return upgrade;
  return type !== null && Object.hasOwn(upgrade, type) ? upgrade[type] : undefined;
};

/** Returns a topic's upgrades as a part of the code of the views that read it. It is empty without any, so that such a view keeps its hash. */
export const codeOfUpgrade = (declared: DeclaredTopic | undefined): unknown[] => {
  const upgrade = declared?.upgrade ?? {};
  return typeof upgrade === 'function' ? [upgrade] : Object.entries(upgrade).flat();
};

/**
 * Returns what the topic's `upgrade` makes of a stored value, or why it makes nothing. The function gets a copy, because several views share
 * one parsed row. Throws nothing.
 */
export const upgraded = (
  declared: DeclaredTopic,
  type: string | null,
  stored: unknown,
): { readonly value: unknown } | Misfit => {
  const upgrade = upgradeOf(declared, type);
  if (upgrade === undefined) return { value: stored };
  let value: unknown;
  try {
    value = upgrade(copyOfValue(stored), declared.kind === 'events' ? type : null);
  } catch (thrown) {
    return { field: null, problem: `upgrade has thrown: ${String(thrown).slice(0, PROBLEM_CHARS_MAX)}`, cause: thrown };
  }
  if (value === undefined)
    return { field: null, problem: 'upgrade has returned nothing: return the stored value if it needs no change' };
  if (typeof (value as Partial<Promise<unknown>> | null)?.then !== 'function') return { value };
  Promise.resolve(value).catch(() => undefined);
  return { field: null, problem: ASYNCHRONOUS };
};
