import {
  DerivedDefinition,
  StreamDefinition,
  chainOf,
  codeKeyOf,
  noteCodeKey,
  withImplied,
  type CodeKey,
  type CodePrint,
  type DeclaredTopic,
  type ViewDeclaration,
  type ViewDefinition,
} from '#views';
import { shortHashOf } from '../filters/function-hash.js';
import type { ViewModule } from '../view-modules.js';
import { CodePrints, type Declared } from './code-prints.js';
import type { Influences } from './influences.js';
import type { LinkedCode, Piece } from './linked-code.js';
import { packagePrintOf } from './package-prints.js';

export interface AnalysedCode {
  readonly linked: LinkedCode;
  readonly influences: Influences;
  /** The statements that export each declaration. A key is made from those that this map has for it. */
  readonly roots: Map<unknown, Piece[]>;
}

interface KeyedCode {
  readonly modules: readonly ViewModule[];
  readonly views: ReadonlyMap<ViewDeclaration, ViewDefinition>;
  readonly topics: readonly DeclaredTopic[];
  /** The exported topic or view that names each topic. */
  readonly named: ReadonlyMap<DeclaredTopic, object>;
  keyOf(declaration: object): CodeKey | null;
}

const holderOf = (declared: Declared): object => (declared instanceof DerivedDefinition ? declared.step : declared);

/** Returns the streams and views that run because this view reads them. A node reports those that do not fit each other. */
const impliedBy = (definition: ViewDefinition): ViewDefinition[] => {
  try {
    return withImplied([definition]).flatMap((each) => [
      each,
      ...[...chainOf(each)].flatMap((step) => (step.kind === 'view' ? new DerivedDefinition(step) : [])),
    ]);
  } catch {
    return [];
  }
};

/** Any file may decide a declaration whose own code cannot be told from the rest. */
const printOfAll = (modules: readonly ViewModule[], linked: LinkedCode | undefined): CodePrint => {
  const packages = (linked?.packageFiles ?? []).map((file) => {
    try {
      return packagePrintOf(file);
    } catch {
      return '';
    }
  });
  return { whole: shortHashOf([modules.map(({ code }) => code), packages]), isComplete: false, own: null, topics: {} };
};

/**
 * Adds a print to each key that has been noted, and notes the keys of the views that are only implied. `analysed` is null if the files'
 * statements are not known. Throws nothing.
 */
export const notePrintedKeys = (code: KeyedCode, analysed: AnalysedCode | null): void => {
  const { views, topics, named } = code;
  const roots = analysed?.roots ?? new Map<unknown, Piece[]>();
  const exports = new Map([...roots].map(([given, pieces]) => [views.get(given as ViewDeclaration) ?? given, pieces]));
  const prints = analysed && new CodePrints(analysed.linked, analysed.influences, exports);
  let ofAll: CodePrint | undefined;
  const printOf = (declared: Declared, pieces: readonly Piece[] | undefined): CodePrint => {
    try {
      if (prints !== null && pieces !== undefined) return prints.of(declared, pieces);
    } catch {
      // The key says why a package cannot be read.
    }
    return (ofAll ??= printOfAll(code.modules, analysed?.linked));
  };
  const note = (declared: Declared, key: CodeKey, pieces: readonly Piece[] | undefined): void => {
    const printed = { ...key, print: printOf(declared, pieces) };
    noteCodeKey(holderOf(declared), printed);
    if (declared instanceof StreamDefinition) noteCodeKey(declared.stream, printed);
  };
  const rootsOfImplied = (declared: Declared, namer: object): Piece[] | undefined => {
    const declarers = prints?.declarersOf(declared, roots.get(namer) ?? []) ?? [];
    return declarers.length > 0 ? declarers : roots.get(namer);
  };

  for (const declared of [...views.values(), ...topics])
    note(declared, codeKeyOf(holderOf(declared))!, exports.get(declared));
  for (const [topic, namer] of named)
    if (!topics.includes(topic)) note(topic, codeKeyOf(topic)!, exports.get(topic) ?? rootsOfImplied(topic, namer));
  for (const [view, definition] of views) {
    for (const implied of impliedBy(definition)) {
      if (codeKeyOf(holderOf(implied)) !== null) continue;
      const pieces = rootsOfImplied(implied, view);
      if (pieces !== undefined) roots.set(implied, pieces);
      note(implied, code.keyOf(implied) ?? codeKeyOf(holderOf(definition))!, pieces);
    }
  }
};
