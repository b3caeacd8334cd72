import { toTidelineError } from '#kernel';
import {
  DerivedDefinition,
  codeKeyOf,
  noteCodeKey,
  topicsOf,
  type CodeKey,
  type DeclaredTopic,
  type ViewDeclaration,
  type ViewDefinition,
} from '#views';
import { shown, type ViewCode } from '../view-code.js';
import type { ViewModule } from '../view-modules.js';
import { withoutEnvFileLoads } from './env-file-loads.js';
import { isSchemaPackage } from './environment-reads.js';
import { Influences, type Influence } from './influences.js';
import { notePrintedKeys, type AnalysedCode } from './printed-keys.js';
import { LinkedCode, type Piece } from './linked-code.js';
import { filesReadBy, mayExtend, packageContentsOf, type PackageContents } from './package-contents.js';
import { hashOf } from './statements.js';
import { UsedVariables } from './used-variables.js';

export interface LoadedCode {
  readonly code: ViewCode;
  /** They are in the order in which they began to run. */
  readonly modules: readonly ViewModule[];
  readonly views: ReadonlyMap<ViewDeclaration, ViewDefinition>;
  readonly topics: readonly DeclaredTopic[];
}

/** Notes the keys of the exported views and topics, and of the topics that these name. Throws nothing. */
export const noteCodeKeys = (loaded: LoadedCode): void => {
  const { views, topics } = loaded;
  const named = new Map<DeclaredTopic, object>();
  const definitions = [...views].toSorted(([, a], [, b]) => (a.id < b.id ? -1 : 1));
  for (const topic of topics)
    for (const each of topicsNamedBy([], [topic])) if (!named.has(each)) named.set(each, topic);
  for (const [view, definition] of definitions)
    for (const each of topicsNamedBy([definition], [])) if (!named.has(each)) named.set(each, view);

  let keyOf: (declaration: object) => CodeKey | null;
  let analysed: AnalysedCode | null = null;
  try {
    keyOf = keysIn(loaded, new Set([...views.keys(), ...topics, ...named.keys()]), (found) => (analysed = found));
  } catch (error) {
    keyOf = () => noKey(error);
  }
  const unknown: CodeKey = { whyNone: 'a package or a getter exports it, so its code is not known' };
  for (const [view, definition] of views)
    noteCodeKey(definition instanceof DerivedDefinition ? definition.step : definition, keyOf(view) ?? unknown);
  for (const topic of topics) noteCodeKey(topic, keyOf(topic) ?? unknown);
  for (const [topic, namer] of named)
    if (codeKeyOf(topic) === null) noteCodeKey(topic, keyOf(topic) ?? keyOf(namer) ?? unknown);
  notePrintedKeys({ ...loaded, named, keyOf }, analysed);
};

const noKey = (error: unknown): CodeKey => ({ whyNone: toTidelineError(error).message });

/** A node reports declarations that do not fit each other when it takes them. */
const topicsNamedBy = (definitions: ViewDefinition[], topics: DeclaredTopic[]): DeclaredTopic[] => {
  try {
    return [...topicsOf({ definitions, topics }).values()];
  } catch {
    return [];
  }
};

/** The result gives null for a declaration that no file exports. */
const keysIn = (
  loaded: LoadedCode,
  declarations: ReadonlySet<unknown>,
  onAnalysed: (code: AnalysedCode) => void,
): ((declaration: object) => CodeKey | null) => {
  const { code, modules } = loaded;
  const files = modules.map(({ path }) => {
    const statements = code.statementsOf(path);
    if (statements !== null) return [path, statements] as const;
    throw new Error(`the bundle does not list the statements of ${shown(path)}; make it again with tideline bundle`);
  });
  const linked = new LinkedCode(code, new Map(files));
  const roots = new Map<unknown, Piece[]>();
  for (const { path, exports } of modules) {
    const all = Object(exports) as Record<string, unknown>;
    for (const name of Object.keys(all).toSorted()) {
      const { value } = Object.getOwnPropertyDescriptor(all, name)!;
      // A getter passes on an export of another module, which is found there.
      if (declarations.has(value)) roots.set(value, linked.resolve(path, ['exports', name]));
    }
  }
  const influences = new Influences(linked, [...roots.values()].flat());
  onAnalysed({ linked, influences, roots });
  const { packageFiles } = linked;
  const extenders = new Map<string, string[]>();
  const extendersOf = (file: string): string[] =>
    extenders.get(file) ??
    extenders
      .set(
        file,
        packageFiles.filter((each) => mayExtend(each, file)),
      )
      .get(file)!;
  const { timeZone, locale } = new Intl.DateTimeFormat().resolvedOptions();
  const { version, versions, platform, arch } = process;
  const ofMachine = {
    'the time zone': hashOf(`${timeZone} ${process.env['TZ']} ${versions['tz']}`),
    'the locale': hashOf(locale),
    'the version of Node': hashOf(`${version} ${versions['icu']} ${platform} ${arch}`),
  };
  return (declaration) => {
    if (!roots.has(declaration)) return null;
    try {
      const influence = influences.of(roots.get(declaration)!);
      if (influence.problem !== null) return { whyNone: influence.problem };
      const used = withoutEnvFileLoads(influence.pieces, roots.get(declaration)!);
      const location = used.values().find(({ kind }) => kind === 'location');
      if (location !== undefined) return { whyNone: location.name };
      const { parts, variables } = keyFrom(influence, used, extendersOf);
      return { parts: { ...parts, ...ofMachine }, variables };
    } catch (error) {
      return noKey(error);
    }
  };
};

/**
 * `used` has the pieces whose values can reach the declaration. `extendersOf` returns a package's file, and the other imported files that may
 * have changed that package when they were loaded.
 */
const keyFrom = (
  { pieces, hash }: Influence,
  used: ReadonlySet<Piece>,
  extendersOf: (file: string) => string[],
): { parts: Record<string, string>; variables: UsedVariables } => {
  const parts: Record<string, string> = { 'its code': hash };
  const packages: PackageContents[] = [];
  for (const piece of pieces.filter(({ kind }) => kind === 'package')) {
    const contents = packageContentsOf(piece.name);
    const part = `the package ${contents.name}`;
    const extensions = extendersOf(piece.name).map(packageContentsOf);
    parts[part] = hashOf(`${parts[part] ?? ''}${contents.hash} ${extensions.map((each) => each.hash).join()}`);
    if (!used.has(piece)) continue;
    for (const each of [contents, ...extensions]) Object.assign(parts, filesReadBy(each));
    if (!isSchemaPackage(piece.name)) packages.push(contents, ...extensions);
  }
  return { parts, variables: new UsedVariables([...used], packages) };
};
