import { readdirSync, statSync, watch, type FSWatcher } from 'node:fs';
import { dirname, join } from 'node:path';
import type typescript from 'typescript';
import { TidelineError, systemScheduler, toTidelineError } from '#kernel';
import {
  isDeclaredTopic,
  isViewDeclaration,
  viewDefinitionOf,
  type Declarations,
  type DeclaredTopic,
  type ViewDeclaration,
  type ViewDefinition,
} from '#views';
import { ViewModules, editionOf, isModuleFile, type ViewModule } from './view-modules.js';

/** Debounce delay of a reload, since an editor writes a file in several steps. */
const DEBOUNCE_MS = 100;

export interface ViewFilesFollower {
  /** May throw, which counts as a failed load. */
  changed(declarations: Declarations): void;
  /** Called when the changed files cannot be loaded. */
  failed(error: TidelineError): void;
}

/** The views and topics exported by a user's file, or by the files of a folder. */
export class ViewFiles implements Declarations {
  private watchers = new Map<string, FSWatcher>();
  private cancelReload: () => void = () => undefined;
  private files: readonly string[] = [];
  definitions: readonly ViewDefinition[] = [];
  topics: readonly DeclaredTopic[] = [];

  private constructor(
    private readonly path: string,
    private readonly isWatched: boolean,
    private readonly compiler: typeof typescript,
  ) {}

  /** The files that the options name; null: they name none. @throws (rejects) TidelineError `bad-option` */
  static async of({
    views,
    watch: isWatched,
  }: {
    readonly views: string | null;
    readonly watch: boolean;
  }): Promise<ViewFiles | null> {
    return views === null ? null : ViewFiles.open(views, isWatched);
  }

  /**
   * With `isWatched`, the files may be followed, and a changed source makes a new edition of a view even if its version is the same.
   * @throws (rejects) TidelineError `bad-option` that says what is wrong, and where
   */
  static async open(path: string, isWatched = false): Promise<ViewFiles> {
    // TypeScript is loaded lazily, because that takes a fifth of a second.
    const { default: compiler } = await import('typescript');
    const files = new ViewFiles(path, isWatched, compiler);
    files.load();
    return files;
  }

  private load(): void {
    const modules = new ViewModules(this.compiler);
    try {
      const found = new Map<ViewDeclaration, ViewModule>();
      const topics = new Set<DeclaredTopic>();
      for (const file of filesAt(this.path)) {
        const module = modules.load(file);
        for (const value of Object.values(module.exports)) {
          if (isViewDeclaration(value) && !found.has(value)) found.set(value, module);
          if (isDeclaredTopic(value)) topics.add(value);
        }
      }
      if (found.size === 0 && topics.size === 0)
        throw new TidelineError(
          'bad-option',
          `views ${this.path}: no class marked with @View is exported, no derived view and no topic`,
        );
      this.definitions = [...found].map(([type, module]) =>
        viewDefinitionOf(type, this.isWatched ? editionOf(module) : ''),
      );
      this.topics = [...topics];
    } finally {
      this.files = [...modules.files];
    }
  }

  /** Reads the files again whenever one of them changes, until `stop` is called. */
  follow(follower: ViewFilesFollower): void {
    const reload = (): void => {
      try {
        this.load();
        follower.changed(this);
      } catch (error) {
        follower.failed(toTidelineError(error));
      }
      this.watchFolders(reloadSoon);
    };
    const reloadSoon = (): void => {
      this.cancelReload();
      this.cancelReload = systemScheduler.after(DEBOUNCE_MS, reload);
    };
    this.watchFolders(reloadSoon);
  }

  /** Watches folders instead of files, because editors replace a file with a new one. */
  private watchFolders(changed: () => void): void {
    for (const folder of new Set(this.files.map((file) => dirname(file)))) {
      if (this.watchers.has(folder)) continue;
      const watcher = watch(folder, { persistent: false }, (_event, name) => {
        if (name === null || isModuleFile(name)) changed();
      });
      // A folder that is removed ends its watcher.
      watcher.on('error', () => this.watchers.delete(folder));
      this.watchers.set(folder, watcher);
    }
  }

  stop(): void {
    this.cancelReload();
    for (const watcher of this.watchers.values()) watcher.close();
    this.watchers.clear();
  }
}

/** @throws TidelineError `bad-option` */
const filesAt = (path: string): string[] => {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new TidelineError('bad-option', `views ${path}: there is no such file or folder`);
  if (!stats.isDirectory()) return [path];
  return readdirSync(path)
    .filter((name) => isModuleFile(name) && !/\.(spec|test)\.\w+$/.test(name))
    .toSorted()
    .map((name) => join(path, name));
};
