import { readFileSync, realpathSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, resolve } from 'node:path';
import type typescript from 'typescript';
import { textOfFile } from '#kernel';
import { statementsIn, type Statement } from '../code-keys/statements.js';
import { VIEWS_SPECIFIER, defect, isInstalled, isModuleFile, type ImportTarget, type ViewCode } from '../view-code.js';
import { Compiler, type Compilation } from './compiler.js';
import { Projects, isForNode, type Project } from './projects.js';
import { resolveImport, type Importer } from './resolution.js';
import { viewFolderAt } from './view-folder.js';

interface SourceFile extends Importer {
  readonly targets: Map<string, ImportTarget | null>;
  text?: string;
  compilation?: Compilation;
}

/** The views in an application's repository, with all that they import. An instance reads each file once. */
export class ViewSources implements ViewCode {
  private readonly projects: Projects;
  private readonly compiler: Compiler;
  private readonly byPath = new Map<string, SourceFile>();
  private readonly byRealPath = new Map<string, SourceFile>();
  private listed: readonly string[] = [];

  private constructor(
    private readonly ts: typeof typescript,
    private readonly path: string,
    private readonly isWatched: boolean,
  ) {
    this.projects = new Projects(ts);
    this.compiler = new Compiler(ts);
  }

  static async at(path: string, isWatched = false): Promise<ViewSources> {
    // TypeScript is loaded lazily, because that takes a fifth of a second.
    return new ViewSources((await import('typescript')).default, resolve(path), isWatched);
  }

  /** The sources and configs that were found, also those that could not be run. */
  get files(): string[] {
    return [...this.byPath.keys(), ...this.projects.files];
  }

  /** The folders in which a change may change the views. */
  get folders(): Set<string> {
    return new Set([...this.listed, ...this.files.map((file) => dirname(file))]);
  }

  /** The configs that could be read only in part, and why. */
  get problems(): readonly string[] {
    return this.projects.problems;
  }

  entries(): string[][] {
    const { files, filesOfSubfolders, folders } = viewFolderAt(this.path);
    this.listed = folders;
    const found = (path: string): string => this.add(path, () => this.projects.around(path)).path;
    return [files.map(found), filesOfSubfolders.map(found).filter((path) => this.mayDeclare(path))];
  }

  compiled(path: string): Compilation {
    const file = this.byPath.get(path)!;
    const hasCode = (specifier: string): boolean => isSupplied(specifier) || this.resolve(specifier, path) !== null;
    return (file.compilation ??= this.compiler.compile(file, this.textOf(path), hasCode));
  }

  statementsOf(path: string): readonly Statement[] {
    return statementsIn(this.ts, this.compiled(path).code);
  }

  resolve(specifier: string, importer: string): ImportTarget | null {
    const file = this.byPath.get(importer)!;
    if (!file.targets.has(specifier)) file.targets.set(specifier, this.find(specifier, file));
    return file.targets.get(specifier) ?? null;
  }

  /** Returns where a file's imports lead: those that are literals, and those that it has computed so far. */
  importsOf(path: string): Map<string, ImportTarget> {
    for (const specifier of this.compiled(path).specifiers) if (!isSupplied(specifier)) this.resolve(specifier, path);
    return new Map([...this.byPath.get(path)!.targets].flatMap(([name, target]) => (target ? [[name, target]] : [])));
  }

  forgetTypes(): void {
    this.compiler.forgetTypes();
  }

  private find(specifier: string, importer: SourceFile): ImportTarget | null {
    const { projects, ts } = this;
    // A library may have aliases that the application which compiles it lacks.
    const found =
      resolveImport(ts, specifier, importer) ??
      resolveImport(ts, specifier, { ...importer, project: projects.around(importer.path) });
    if (found === null) return null;
    const { path, isOfPackage } = found;
    // Node would keep the first build of a workspace package. A linked Tideline is no part of the application.
    const isRebuilt =
      this.isWatched && isModuleFile(path) && !isInstalled(path) && !/^@?tideline(\/|$)/.test(specifier);
    const isOwn = found.isOwn || isRebuilt;
    const projectOf = (): Project =>
      isOfPackage ? projects.ofPackage(path, importer.project) : projects.within(importer.project, path);
    return { path: isOwn ? this.add(path, projectOf).path : path, isOwn };
  }

  /** A file keeps the first path that has led to it, so that it runs once in spite of links and of letter case. */
  private add(path: string, projectOf: () => Project): SourceFile {
    const realPath = reading(path, () => realpathSync.native(path));
    let file = this.byRealPath.get(realPath);
    if (file === undefined) {
      const { ts } = this;
      const project = projectOf();
      const isEsm =
        isForNode(ts, project.options) &&
        ts.getImpliedNodeFormatForFile(path, undefined, ts.sys, project.options) === ts.ModuleKind.ESNext;
      file = { path, project, isEsm, targets: new Map() };
      this.byRealPath.set(realPath, file);
      this.byPath.set(path, file);
    }
    return file;
  }

  private textOf(path: string): string {
    return (this.byPath.get(path)!.text ??= reading(path, () => textOfFile(readFileSync(path))));
  }

  /** Subfolders also have scripts and unrelated code, which must not run. A declaration is exported, and comes from `tideline/views`. */
  private mayDeclare(path: string): boolean {
    if (!/(^|[;})])\s*export\b(?!\s*\{\s*\})|\bmodule\.exports\b|\bexports\.\w+\s*=/m.test(this.textOf(path)))
      return false;
    const reached = new Set([path]);
    for (const each of reached) {
      for (const { fileName: specifier } of this.ts.preProcessFile(this.textOf(each), true, true).importedFiles) {
        if (specifier === VIEWS_SPECIFIER) return true;
        const target = isBuiltin(specifier) ? null : this.find(specifier, this.byPath.get(each)!);
        if (target?.isOwn) reached.add(target.path);
      }
    }
    return false;
  }
}

const isSupplied = (specifier: string): boolean => specifier === VIEWS_SPECIFIER || isBuiltin(specifier);

const reading = (path: string, read: () => string): string => {
  try {
    return read();
  } catch (error) {
    throw defect(path, null, `cannot be read (${(error as NodeJS.ErrnoException).code})`, error);
  }
};
