/**
 * Code can get at a variable of the environment in too many ways for a search of its text, and a package may read one only when a view's
 * function first calls it. So from the first load of views on, `process.env` is a proxy that notes which file reads which variable.
 *
 * The notes belong to files, and not to views or loads. A package may keep a value that it has read for one view and give it to another,
 * and Node keeps the package when the views are loaded again. The notes are only texts, so they keep no module alive.
 */
import { syncBuiltinESMExports } from 'node:module';
import { isAbsolute } from 'node:path';
import { fileURLToPath } from 'node:url';
import { getCallSites } from 'node:util';
import { running } from '#views';
import { hashOf } from './statements.js';

/** Finding the reader takes microseconds. If users' functions read a variable more often than this, it is noted for ANY_FILE. */
const TRACED_READS_MAX = 1000;
/** Code may compute names from its rows. If more than these are read, all variables count. */
const NAMES_MAX = 10_000;
const STACK_FRAMES_MAX = 32;
/** The frames of `readerOf`, of `noteRead` and of the proxy's trap. */
const OWN_FRAMES = 3;
/** The frame of our `structuredClone`, which reads for its caller. The name is that of a method, which no bundler changes. */
const CLONE_FRAME = 'tidelineClone';

/** These packages read only an object that they are given, and keep none of it, so their reads count for their caller. */
const SCHEMA_PACKAGES =
  /[/\\]node_modules[/\\](zod|valibot|arktype|yup|joi|typebox|@sinclair[/\\]typebox)[/\\](?!.*node_modules)/;

/** Stands for the list of the variables that are set. No variable can have this name. */
export const ALL_NAMES = '=';
/** Stands for a reader that is not known. */
export const ANY_FILE = '';

interface Variable {
  value: unknown;
  /** Covers each value that was seen so far, since a package may still have an earlier one. */
  hash: string;
  readsInCalls: number;
}

const variables = new Map<string, Variable>();
const namesByFile = new Map<string, Set<string>>();
const originals = new WeakMap<object, NodeJS.ProcessEnv>();

/** The names that each file has read. It also has the files of the node, and of an application that embeds it. */
export const environmentReads: ReadonlyMap<string, ReadonlySet<string>> = namesByFile;

export const hasTooManyReads = (): boolean => variables.size >= NAMES_MAX;

export const isSchemaPackage = (file: string): boolean => SCHEMA_PACKAGES.test(file);

const unobserved = (): NodeJS.ProcessEnv => originals.get(process.env) ?? process.env;

/** Returns the variables that are set, and those that had a value when they were last read. */
export const knownVariables = (): string[] => [
  ...Object.keys(unobserved()),
  ...[...variables].flatMap(([name, { value }]) => (typeof value === 'string' ? name : [])),
];

/** Covers the variable's present value, and those that it had at earlier reads. */
export const hashOfVariable = (name: string): string => variableOf(unobserved(), name).hash;

const variableOf = (env: NodeJS.ProcessEnv, name: string): Variable => {
  const value = name === ALL_NAMES ? Object.keys(env).toSorted().join('\0') : env[name];
  let variable = variables.get(name);
  if (variable !== undefined && Object.is(variable.value, value)) return variable;
  variable ??= { value, hash: name, readsInCalls: 0 };
  variables.set(name, variable);
  return Object.assign(variable, { value, hash: hashOf(`${variable.hash} ${typeof value} ${value}`) });
};

/** Returns null if only Node's own code is running. Each frame takes time, and the first one is usually enough. */
const readerOf = (): string | null => {
  let files: string[] = [];
  for (const frames of [OWN_FRAMES + 1, STACK_FRAMES_MAX]) {
    files = getCallSites(frames, { sourceMap: false })
      .slice(OWN_FRAMES)
      .filter(({ functionName }) => functionName !== CLONE_FRAME)
      .map(({ scriptName }) => (scriptName.startsWith('file:') ? fileURLToPath(scriptName) : scriptName))
      .filter((name) => isAbsolute(name));
    const reader = files.find((file) => !isSchemaPackage(file));
    if (reader !== undefined) return reader;
  }
  return files.length === 0 ? null : ANY_FILE;
};

/** With `mayBeListing`, it notes nothing and returns true if the reader has asked for the list of all names. */
const noteRead = (env: NodeJS.ProcessEnv, name: string | symbol, mayBeListing = false): boolean => {
  if (typeof name === 'symbol' || (hasTooManyReads() && !variables.has(name))) return false;
  const variable = variableOf(env, name);
  const isFrequent = running.call !== null && ++variable.readsInCalls > TRACED_READS_MAX;
  const file = isFrequent ? ANY_FILE : readerOf();
  if (file === null) return false;
  const names = namesByFile.get(file) ?? new Set<string>();
  if (mayBeListing && names.has(ALL_NAMES)) return true;
  namesByFile.set(file, names.add(name));
  return false;
};

const observed = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => {
  if (originals.has(env)) return env;
  const proxy: NodeJS.ProcessEnv = new Proxy(env, {
    get(_, name) {
      noteRead(env, name);
      return Reflect.get(env, name);
    },
    has(_, name) {
      noteRead(env, name);
      return Reflect.has(env, name);
    },
    ownKeys() {
      noteRead(env, ALL_NAMES);
      return Reflect.ownKeys(env);
    },
    // `Object.keys` asks for each descriptor, and the package `debug` calls it. With a getter, only the values that are taken count.
    getOwnPropertyDescriptor(_, name) {
      const descriptor = Reflect.getOwnPropertyDescriptor(env, name);
      const isListing = noteRead(env, name, descriptor?.configurable === true);
      return isListing
        ? { configurable: true, enumerable: true, get: Reflect.get.bind(null, proxy, name) }
        : descriptor;
    },
    // Node refuses the partial descriptor by which an assignment would reach it through a proxy.
    set: (_, name, value) => Reflect.set(env, name, value),
  });
  originals.set(proxy, env);
  return proxy;
};

/** Begins the observation, which lasts as long as the process. Writes reach the real environment, so child processes and threads get them. */
export const observeEnvironment = (): void => {
  if (originals.has(process.env)) return;
  let current = observed(process.env);
  Object.defineProperty(process, 'env', {
    get: () => current,
    set(env: NodeJS.ProcessEnv) {
      current = observed(env);
    },
  });
  syncBuiltinESMExports();
  // `structuredClone(process.env)` must keep working, although no proxy can be cloned.
  const clone = structuredClone;
  const { tidelineClone } = {
    tidelineClone<Value>(this: void, value: Value, options?: Parameters<typeof clone>[1]): Value {
      return clone(originals.has(value as object) ? { ...value } : value, options);
    },
  };
  globalThis.structuredClone = tidelineClone;
};
