import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import type typescript from 'typescript';
import { isInstalled, isTypeScript, type ImportTarget } from '../view-code.js';
import type { Project } from './projects.js';

export interface Importer {
  readonly path: string;
  readonly project: Project;
  readonly isEsm: boolean;
}

export interface Resolution extends ImportTarget {
  /** Whether the import has named a package, which may be one of the workspace. */
  readonly isOfPackage: boolean;
}

/** The mode `bundler` accepts what any other mode does: imports with and without extensions, `exports` and `imports`. */
export const resolutionOptions = (ts: typeof typescript, { options }: Project): typescript.CompilerOptions => ({
  ...options,
  module: ts.ModuleKind.CommonJS,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  customConditions: ['node', ...(options.customConditions ?? [])],
  resolveJsonModule: true,
  preserveSymlinks: false,
});

/** Finds the application's own files as its compiler does, and the JavaScript of packages as Node does. Returns null if neither finds one. */
export const resolveImport = (ts: typeof typescript, specifier: string, importer: Importer): Resolution | null => {
  const { CommonJS, ESNext } = ts.ModuleKind;
  const byCompiler = (mode: typescript.ResolutionMode, noDtsResolution: boolean): Resolution | null => {
    const options = { ...resolutionOptions(ts, importer.project), noDtsResolution };
    const found = ts.resolveModuleName(specifier, importer.path, options, ts.sys, undefined, undefined, mode);
    if (found.resolvedModule === undefined || found.resolvedModule.extension.startsWith('.d.')) return null;
    const path = resolve(found.resolvedModule.resolvedFileName);
    const isOfPackage =
      !ts.isExternalModuleNameRelative(specifier) &&
      (found.resolvedModule.isExternalLibraryImport === true || isInstalled(path));
    return { path, isOfPackage, isOwn: !isOfPackage || isTypeScript(path) };
  };
  const found = byCompiler(importer.isEsm ? ESNext : CommonJS, true);
  // Node is asked first where an installed package has sources, since it may have their JavaScript beside them.
  if (found !== null && (!found.isOfPackage || (found.isOwn ? !isInstalled(found.path) : importer.isEsm))) return found;
  // The last two find a package that exports only for `import`, and an unbuilt one whose `types` are its sources.
  return byNode(specifier, importer) ?? found ?? byCompiler(ESNext, true) ?? byCompiler(ESNext, false);
};

const byNode = (specifier: string, importer: Importer): Resolution | null => {
  try {
    const path = createRequire(importer.path).resolve(specifier);
    return { path, isOfPackage: true, isOwn: isTypeScript(path) };
  } catch {
    return null;
  }
};
