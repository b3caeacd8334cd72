import { TidelineError, systemScheduler, toTidelineError, type Scheduler } from '#kernel';
import {
  DerivedDefinition,
  StreamDefinition,
  isDeclaredTopic,
  isViewDeclaration,
  takeUnknownOptions,
  topicsOf,
  viewDefinitionOf,
  type Declarations,
  type DeclaredTopic,
  type ViewDeclaration,
  type ViewDefinition,
} from '#views';
import { noteCodeKeys } from './code-keys/code-keys.js';
import { watchPackageReads } from './code-keys/package-reads.js';
import { defect, shown, type ViewCode } from './view-code.js';
import { ViewModules, type ViewModule } from './view-modules.js';

/** A top-level `await` that never ends would leave a node neither started nor refused. */
export const LOAD_MS_MAX = 120_000;

export interface Loading {
  /** The file or folder of `--views`. */
  readonly path: string;
  readonly scheduler?: Scheduler;
  warn(message: string): void;
}

export interface LoadedDeclarations extends Declarations {
  /** A hash of the application's own modules. */
  readonly codeHash: string;
}

/** Runs the code's entries, and returns the views and topics that they export, with their keys noted. @throws (rejects) TidelineError `bad-option` */
export const exportedDeclarations = (code: ViewCode, loading: Loading): Promise<LoadedDeclarations> =>
  new Promise((resolve, reject) => {
    const modules = new ViewModules(code);
    const endWatch = watchPackageReads();
    const cancel = (loading.scheduler ?? systemScheduler).after(LOAD_MS_MAX, () => {
      const why = `a top-level await has not ended within ${LOAD_MS_MAX / 1000} s`;
      endWatch();
      reject(defect(modules.unfinished ?? loading.path, null, why));
    });
    collect(code, modules, loading, endWatch)
      .finally(endWatch)
      .finally(cancel)
      .finally(() => takeUnknownOptions().forEach((warning) => loading.warn(warning)))
      .then((found) => resolve({ ...found, codeHash: modules.hash }), reject);
  });

const collect = async (
  code: ViewCode,
  modules: ViewModules,
  loading: Loading,
  onLoaded: () => void,
): Promise<Declarations> => {
  const views = new Map<ViewDeclaration, ViewDefinition>();
  const exporters = new Map<string, string>();
  const topics = new Set<DeclaredTopic>();
  const all = (): Declarations => ({ definitions: [...views.values()], topics: [...topics] });
  for (const group of code.entries()) {
    const earlier = all();
    for (const path of group) {
      const module = await modules.load(path);
      const exported = [...new Set(Object.values(Object(module.exports) as object))];
      const fresh = exported.filter(isViewDeclaration).filter((view) => !views.has(view));
      const own: Declarations = {
        definitions: fresh.map((view) => definitionIn(module, view)),
        topics: exported.filter(isDeclaredTopic),
      };
      const repeated = repeatedIn(own, earlier);
      if (repeated !== null) {
        loading.warn(`${shown(path)} is left out, since the files in ${shown(loading.path)} declare ${repeated} too`);
        continue;
      }
      for (const [n, definition] of own.definitions.entries()) {
        views.set(fresh[n], definition);
        // A stream may be declared twice with the same code.
        if (definition instanceof StreamDefinition) continue;
        const name = `version ${definition.version} of view ${definition.name}`;
        const first = exporters.get(name) ?? path;
        if (first !== path) throw defect(path, null, `${name} is also declared by ${shown(first)}`);
        exporters.set(name, path);
      }
      for (const declared of own.topics) topics.add(declared);
    }
  }
  onLoaded();
  modules.keepMapsFor([...topics, ...Array.from(views.values(), holderOf)]);
  noteCodeKeys({ code, modules: modules.all, views, topics: [...topics] });
  if (views.size > 0 || topics.size > 0) return all();
  throw new TidelineError(
    'bad-option',
    `views ${loading.path}: no class marked with @View is exported, no derived view and no topic`,
  );
};

/** Returns the object that all definitions of a view share, whatever their versions are. */
const holderOf = (definition: ViewDefinition): object => {
  if (definition instanceof DerivedDefinition) return definition.step;
  return definition instanceof StreamDefinition ? definition.stream : definition.type;
};

const definitionIn = (module: ViewModule, view: ViewDeclaration): ViewDefinition => {
  try {
    return viewDefinitionOf(view);
  } catch (error) {
    throw defect(module.path, null, toTidelineError(error).message, error);
  }
};

/** Names what a file declares once more, as a copy or a draft in a subfolder does. Returns null if there is nothing. */
const repeatedIn = (own: Declarations, earlier: Declarations): string | null => {
  const view = own.definitions.find(({ name }) => earlier.definitions.some((other) => other.name === name));
  if (view !== undefined) return `view ${view.name}`;
  const known = topicsOf(earlier);
  if (known.size === 0) return null;
  const [name] = [...topicsOf(own)].find(([each, declared]) => (known.get(each) ?? declared) !== declared) ?? [];
  return name === undefined ? null : `topic ${name}`;
};
