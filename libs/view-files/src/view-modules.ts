import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { SourceMap, createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { compileFunction } from 'node:vm';
import type typescript from 'typescript';
import { TidelineError } from '#kernel';
import * as published from '#views/package';

/** The exports of `tideline/views`. They are supplied here, because the package may not be installed beside a view's file. */
const VIEWS_PACKAGE = { __esModule: true, ...published };

/** Whether the file is a JavaScript or TypeScript module, and not a declaration file. */
export const isModuleFile = (name: string): boolean => /\.[cm]?[jt]s$/.test(name) && !/\.d\.[cm]?ts$/.test(name);

/** A module that was run, or is running. */
export interface ViewModule {
  readonly path: string;
  readonly source: string;
  readonly exports: Record<string, unknown>;
  /** The files that it imports. */
  readonly imports: Set<ViewModule>;
}

/**
 * Compiles and runs TypeScript or JavaScript modules and their relative imports, without checking types. Packages are resolved by Node from
 * the importing file. An instance runs each module once, so reloading needs a new instance.
 */
export class ViewModules {
  private readonly modules = new Map<string, ViewModule>();

  constructor(private readonly compiler: typeof typescript) {}

  /** Files that were read, also those that could not be run. */
  get files(): Iterable<string> {
    return this.modules.keys();
  }

  /** @throws TidelineError `bad-option` with the file and the line */
  load(path: string): ViewModule {
    const loaded = this.modules.get(path);
    if (loaded !== undefined) return loaded;
    const module: ViewModule = { path, source: readFileSync(path, 'utf8'), exports: {}, imports: new Set() };
    this.modules.set(path, module);
    const { code, map } = this.compile(module);
    const scope = { exports: module.exports };
    const run = compileFunction(code, ['exports', 'module', 'require', '__filename', '__dirname'], { filename: path });
    try {
      run(module.exports, scope, (specifier: string) => this.import(module, specifier), path, dirname(path));
    } catch (error) {
      if (error instanceof TidelineError) throw error;
      throw defect(path, lineOf(error, path, map), String(error), error);
    }
    // A CommonJS module may replace `module.exports`.
    if (scope.exports !== module.exports) Object.assign(module.exports, scope.exports);
    return module;
  }

  private import(from: ViewModule, specifier: string): unknown {
    if (specifier === 'tideline/views') return VIEWS_PACKAGE;
    if (!/^\.{1,2}\//.test(specifier) || specifier.endsWith('.json'))
      return createRequire(from.path)(specifier) as unknown;
    const path = fileOf(join(dirname(from.path), specifier));
    if (path === null) throw new Error(`there is no module ${specifier}`);
    const module = this.load(path);
    from.imports.add(module);
    return module.exports;
  }

  private compile({ path, source }: ViewModule): { readonly code: string; readonly map: string } {
    const { ModuleKind, ScriptTarget, flattenDiagnosticMessageText, transpileModule } = this.compiler;
    const { outputText, sourceMapText, diagnostics } = transpileModule(source, {
      // TypeScript would leave the imports of .mjs and .mts files as they are.
      fileName: path.replace(/\.m([jt]s)$/, '.$1'),
      reportDiagnostics: true,
      compilerOptions: {
        module: ModuleKind.CommonJS,
        target: ScriptTarget.ES2022,
        experimentalDecorators: true,
        esModuleInterop: true,
        sourceMap: true,
      },
    });
    const [problem] = diagnostics ?? [];
    if (problem !== undefined) {
      const line = problem.file?.getLineAndCharacterOfPosition(problem.start ?? 0).line ?? 0;
      throw defect(path, line + 1, flattenDiagnosticMessageText(problem.messageText, ' ').replace(/\.$/, ''));
    }
    return { code: outputText, map: sourceMapText! };
  }
}

/** A hash of the sources of a module and of all that it imports. */
export const editionOf = (module: ViewModule): string => {
  const reached = new Set([module]);
  for (const each of reached) for (const imported of each.imports) reached.add(imported);
  const hash = createHash('sha256');
  for (const { source } of reached) hash.update(`${source.length}:${source}`);
  return hash.digest('hex').slice(0, 8);
};

const isFile = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isFile() === true;

/** Resolves an import that has no extension, or that of the compiled file. Returns null if there is no such module. */
const fileOf = (path: string): string | null => {
  const compiledFrom = path.replace(/\.([cm]?)js$/, '.$1ts');
  const candidates = [path, compiledFrom, `${path}.ts`, `${path}.js`, join(path, 'index.ts'), join(path, 'index.js')];
  return candidates.find((candidate) => isModuleFile(candidate) && isFile(candidate)) ?? null;
};

const defect = (path: string, line: number | null, why: string, cause?: unknown): TidelineError => {
  const place = line === null ? '' : `:${line}`;
  return new TidelineError('bad-option', `${relative(process.cwd(), path)}${place}: ${why}`, { cause });
};

/** The line of the file that the error comes from; null: none is known. */
const lineOf = (error: unknown, path: string, map: string): number | null => {
  const [, place = ''] = (error as { readonly stack?: string } | null)?.stack?.split(`${path}:`) ?? [];
  const [line, column] = place.split(/[:)\n]/).map(Number);
  if (!(line > 0 && column > 0)) return null;
  const entry = new SourceMap(JSON.parse(map) as ConstructorParameters<typeof SourceMap>[0]).findEntry(
    line - 1,
    column - 1,
  );
  return 'originalLine' in entry ? entry.originalLine + 1 : null;
};
