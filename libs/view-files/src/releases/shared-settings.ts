/*
 * All releases in a process share its environment and its globals. Code such as `dotenv.config()` or `globalThis.rates ??= …` sets a value
 * only if there is none, so a later release would run with the earlier one's value until the next restart, and with its own after that.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashOf } from '../code-keys/statements.js';
import { MANIFEST } from '../view-bundle.js';

/** The hashes of the values that top-level code has added, by names such as `process.env.RATE` and `globalThis.rates`. */
export type SharedSettings = Readonly<Record<string, string>>;

export const VARIABLE_PREFIX = 'process.env.';

const hashOfValue = (value: unknown): string => {
  try {
    return hashOf(JSON.stringify(value) ?? '');
  } catch {
    // A value with circles is a client or a registry, and no setting.
    return '';
  }
};

/** Runs the load of the release in the folder, and tells what it has added. The globals of packages are their own business. */
export const withSharedSettings = async <Result>(
  folder: string,
  load: () => Promise<Result>,
): Promise<[Result, SharedSettings]> => {
  const variables = new Set(Object.keys(process.env));
  const globals = new Set(Object.keys(globalThis));
  const result = await load();
  const settings: Record<string, string> = {};
  for (const name of Object.keys(process.env))
    if (!variables.has(name)) settings[VARIABLE_PREFIX + name] = hashOfValue(process.env[name]);
  for (const name of Object.keys(globalThis))
    if (!globals.has(name) && readFileSync(join(folder, MANIFEST), 'utf8').includes(`.${name}`))
      settings[`globalThis.${name}`] = hashOfValue(Reflect.get(globalThis, name));
  return [result, settings];
};

/** Returns why a release cannot run beside the earlier ones of this process, or null. */
export const conflictBetween = (earlier: SharedSettings, next: SharedSettings): string | null => {
  const name = Object.keys(next).find((each) => (earlier[each] ?? next[each]) !== next[each]);
  return name === undefined
    ? null
    : `its top-level code gives ${name} another value than an earlier release has, and a process has only one. Keep that value in a constant of a module, as dotenv.parse lets you`;
};
