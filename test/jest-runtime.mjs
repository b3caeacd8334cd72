import hooks from 'node:async_hooks';
import { createRequire } from 'node:module';
import { join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beginFile } from './jest-globals.mjs';

const require = createRequire(import.meta.url);
const root = join(import.meta.dirname, '..');

const compiled = (path) =>
  path.endsWith('.ts') ? join(root, 'dist', relative(root, path)).replace(/\.ts$/, '.js') : path;

/**
 * Jest follows each test with an `AsyncLocalStorage`, which makes every promise several times slower before Node 24. Without one, an
 * uncaught error fails the spec file instead of one of its tests.
 */
class NoStorage {
  run = (_store, callback) => callback();
  getStore() {}
}

/** Loads jest-circus anew, since it keeps the tests of one spec file in its module and its event handlers in a global. */
const loadFramework = (path) => {
  // From Node 22 on, the property has only a getter.
  const original = Object.getOwnPropertyDescriptor(hooks, 'AsyncLocalStorage');
  delete require.cache[path];
  delete globalThis[Symbol.for('EVENT_HANDLERS')];
  Object.defineProperty(hooks, 'AsyncLocalStorage', { value: NoStorage });
  try {
    return require(path);
  } finally {
    Object.defineProperty(hooks, 'AsyncLocalStorage', original);
  }
};

/**
 * Takes the place of Jest's module loader, which loads and warms every module again for each spec file. Node imports the compiled files
 * instead, once for each worker. So modules cannot be mocked, and the spec files of a worker share them.
 */
export default class NodeRuntime {
  unstable_shouldLoadAsEsm = () => true;
  unstable_importModule = async (path) => (await import(pathToFileURL(compiled(path)).href)).default?.();
  setGlobalsForRuntime = beginFile;
  requireInternalModule = loadFramework;
  requireModule = require;

  // Jest calls these too. It finds the source maps beside the compiled files.
  getSourceMaps() {}
  getAllCoverageInfoCopy() {}
  enterTestCode() {}
  leaveTestCode() {}
  teardown() {}
}
