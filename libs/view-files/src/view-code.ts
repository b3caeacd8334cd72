import { relative } from 'node:path';
import { TidelineError } from '#kernel';
import type { Statement } from './code-keys/statements.js';

/** The node supplies this package, because it may not be installed beside a view's file. */
export const VIEWS_SPECIFIER = 'tideline/views';

/** The name by which compiled code reaches its `ModuleLinks`. */
export const LINKS = '__tideline';

/** One of the application's own files, as the body of an async function with the variables of CommonJS and `LINKS`. */
export interface CompiledModule {
  readonly code: string;
  /** The code's source map; null for JSON. */
  readonly map: string | null;
  /** Whether the application has Node run the file as an ES module, which changes what its imports give. */
  readonly isEsm: boolean;
}

/** Where an import leads. */
export interface ImportTarget {
  readonly path: string;
  /** True for the application's own files, which are compiled. Node loads the others, which belong to packages. */
  readonly isOwn: boolean;
}

/** The code of `--views`: an application's sources, or a bundle that was made of them. */
export interface ViewCode {
  /** The files whose exports count, in groups. A file yields to the declarations of the groups before its own. */
  entries(): string[][];
  /** @throws TidelineError `bad-option` with the file and the line */
  compiled(path: string): CompiledModule;
  /** Describes the statements of a compiled module. Returns null if a bundle does not list them. */
  statementsOf(path: string): readonly Statement[] | null;
  /** Returns null if there is no such module. */
  resolve(specifier: string, importer: string): ImportTarget | null;
}

/** Whether the file is a JavaScript or TypeScript module, and not a declaration file. */
export const isModuleFile = (name: string): boolean => /\.[cm]?[jt]s$/.test(name) && !/\.d\.[cm]?ts$/.test(name);

export const isTypeScript = (name: string): boolean => /(?<!\.d)\.([cm]?ts|tsx)$/.test(name);

export const isInstalled = (path: string): boolean => /[/\\]node_modules[/\\]/.test(path);

/** The path as a message shows it. */
export const shown = (path: string): string => relative(process.cwd(), path) || '.';

export const defect = (path: string, line: number | null, why: string, cause?: unknown): TidelineError =>
  new TidelineError('bad-option', `${shown(path)}${line === null ? '' : `:${line}`}: ${why}`, {
    cause,
    details: { file: path },
  });
