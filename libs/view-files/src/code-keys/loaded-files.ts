/**
 * Knows which files Node has loaded while the node watched the packages, and which it had loaded before. `require.cache` tells that for
 * CommonJS. Node does not list its ES modules, so one counts as loaded before if it is imported during a watch and no load follows.
 */
import { createRequire, registerHooks, type LoadHookSync } from 'node:module';
import { fileURLToPath } from 'node:url';
import { types } from 'node:util';

/** The name of the frame that lies between a package's `require` and Node's read. It is that of a method, which no bundler changes. */
export const LOAD_HOOK_FRAME = 'tidelineLoad';

const watchedFiles = new Set<string>();
/** The files that the process had loaded for another reason, such as an application that embeds the node. */
export const unwatchedFiles = new Set<string>();
const importsByFile = new Map<string, Set<string>>();

const requireCache = (): NodeJS.Dict<NodeJS.Module> => createRequire(process.execPath).cache;

const fileOf = (url: string | undefined): string | null => (url?.startsWith('file:') ? fileURLToPath(url) : null);

const isImport = ({ conditions }: { readonly conditions: Iterable<string> }): boolean =>
  [...conditions].includes('import');

/** Returns a file, and all that it has required or imported, also through other files. */
export const filesLoadedBy = (file: string): string[] => {
  const cache = requireCache();
  const files = new Set([file]);
  for (const each of files) {
    for (const { filename } of cache[each]?.children ?? []) files.add(filename);
    for (const imported of importsByFile.get(each) ?? []) files.add(imported);
  }
  return [...files];
};

/** Notes the loads until the result is called. */
export const watchLoads = (): (() => void) => {
  const noteEarlier = (files: Iterable<string>): void => {
    for (const file of files) if (!watchedFiles.has(file)) unwatchedFiles.add(file);
  };
  noteEarlier(Object.keys(requireCache()));
  const imported = new Set<string>();
  const required = new Set<string>();
  const { tidelineLoad }: Record<typeof LOAD_HOOK_FRAME, LoadHookSync> = {
    tidelineLoad(url, context, next) {
      const loaded = next(url, context);
      const file = fileOf(url);
      if (file === null) return loaded;
      if (isImport(context)) watchedFiles.add(file);
      else required.add(file);
      if (isImport(context) || loaded.format !== 'module' || typeof loaded.source !== 'string') return loaded;
      // `require` loads the text of an ES module even if Node has run it already. Only a new one resolves its imports, so each gets one.
      return { ...loaded, source: `${loaded.source}\n;import 'node:path';` };
    },
  };
  const hooks = registerHooks({
    load: tidelineLoad,
    resolve(specifier, context, next) {
      const resolved = next(specifier, context);
      if (!isImport(context)) return resolved;
      const file = fileOf(resolved.url);
      const importer = fileOf(context.parentURL) ?? '';
      if (required.has(importer)) watchedFiles.add(importer);
      if (file === null) return resolved;
      imported.add(file);
      importsByFile.set(importer, (importsByFile.get(importer) ?? new Set<string>()).add(file));
      return resolved;
    },
  });
  return () => {
    hooks.deregister();
    for (const [file, module] of Object.entries(requireCache()))
      if (types.isModuleNamespaceObject(module?.exports)) imported.add(file);
      else watchedFiles.add(file);
    noteEarlier(imported);
  };
};
