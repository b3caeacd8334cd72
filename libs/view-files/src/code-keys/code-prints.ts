import {
  DerivedDefinition,
  StreamDefinition,
  chainOf,
  eventsOf,
  inputsOf,
  isDeclaredTopic,
  type ChainStep,
  type CodePrint,
  type DeclaredTopic,
  type TopicPrint,
  type ViewDefinition,
} from '#views';
import { shortHashOf } from '../filters/function-hash.js';
import { fieldPrintsOf } from './field-prints.js';
import { DECLARING_PACKAGES, type Influences } from './influences.js';
import { isStatement, reachOf, type LinkedCode, type Piece } from './linked-code.js';
import type { DeclaringCall, Outline } from './outlines.js';
import { packagePrintOf } from './package-prints.js';
import type { NamePath } from './statements.js';

export type Declared = ViewDefinition | DeclaredTopic;

/** An outline, and the file in which its names count. */
interface PlacedOutline {
  readonly file: string;
  readonly outline: Outline;
}

/** Returns the steps of a view, without those of the views that it reads. */
const ownStepsOf = (view: ViewDefinition): ChainStep[] => {
  const steps = new Set([...chainOf(view)].slice(0, 1));
  for (const step of steps) for (const input of inputsOf(step)) if (input.kind !== 'view') steps.add(input);
  return [...steps];
};

/** A derived view keeps only its aggregates of events. Tells whether it has one such aggregate, on the line of its first source. */
const lastsUpToAggregate = (view: ViewDefinition): boolean => {
  const lasting = ownStepsOf(view).filter((step) => step.kind === 'aggregate' && eventsOf(step) !== null);
  if (!(view instanceof DerivedDefinition) || lasting.length !== 1) return false;
  let step = view.step.input;
  while (step !== lasting[0] && step.kind !== 'view' && 'input' in step) step = step.input;
  return step === lasting[0];
};

/** Returns the topics whose values decide the declaration's states, each by its declaration or else by its name. */
const sourcesOf = (declared: Declared): (DeclaredTopic | string)[] => {
  if (isDeclaredTopic(declared)) return [declared];
  if (!(declared instanceof DerivedDefinition || declared instanceof StreamDefinition))
    return [declared.declared ?? declared.topic];
  const steps = ownStepsOf(declared);
  const hasAggregates = declared instanceof DerivedDefinition && steps.some(({ kind }) => kind === 'events');
  return steps.flatMap((step) => {
    if (step.kind === 'events') return step.declared ?? step.topic;
    return step.kind === 'table' && !hasAggregates ? (step.declared ?? step.view) : [];
  });
};

const callOf = (declared: Declared): Pick<DeclaringCall, 'kind' | 'name'> | null => {
  if (isDeclaredTopic(declared)) return { kind: 'topic', name: declared.name };
  if (declared instanceof StreamDefinition) return { kind: 'to', name: declared.stream.options.name };
  return declared instanceof DerivedDefinition ? { kind: 'view', name: declared.name } : null;
};

/** Makes the `CodePrint` of each declaration in the loaded files. */
export class CodePrints {
  private readonly topics = new Map<DeclaredTopic, TopicPrint>();

  /** `exports` has the statements that export each topic and view, or the topic's or view's definition. */
  constructor(
    private readonly code: LinkedCode,
    private readonly influences: Influences,
    private readonly exports: ReadonlyMap<unknown, readonly Piece[]>,
  ) {}

  /** `roots` are the statements that export the declaration, or one that names it. @throws Error if a package cannot be read */
  of(declared: Declared, roots: readonly Piece[]): CodePrint {
    const { hash, pieces, problem } = this.influences.of(roots);
    const packages = pieces.flatMap(({ kind, name }) => (kind === 'package' ? packagePrintOf(name) : []));
    const sources = sourcesOf(declared);
    const code = this.ownCodeOf(declared, roots);
    const names = sources.map((source) => (isDeclaredTopic(source) ? source.name : source));
    const targets = declared instanceof StreamDefinition ? declared.writtenTopics : [];
    return {
      whole: shortHashOf([hash, packages]),
      isComplete: problem === null,
      own: code && shortHashOf([code, names, targets]),
      topics: Object.fromEntries(sources.filter(isDeclaredTopic).map((each) => [each.name, this.topicOf(each, roots)])),
    };
  }

  /** Returns the statements that declare an unexported view or topic by its name, among those that `roots` reach. */
  declarersOf(declared: Declared, roots: readonly Piece[]): Piece[] {
    return [...reachOf(roots)].filter((piece) => this.callsIn(piece, declared).length > 0);
  }

  private callsIn(piece: Piece, declared: Declared): DeclaringCall[] {
    const wanted = callOf(declared);
    const calls = (isStatement(piece) && piece.outline?.declaringCalls) || [];
    return calls.filter(({ kind, name }) => kind === wanted?.kind && name === wanted.name);
  }

  private ownCodeOf(declared: Declared, roots: readonly Piece[]): string | null {
    if (this.code.statements.some(({ outline }) => outline === undefined)) return null;
    if (isDeclaredTopic(declared) && declared.upgrade === undefined && declared.at === undefined) return 'none';
    const endsEarly = !isDeclaredTopic(declared) && lastsUpToAggregate(declared);
    const calls = this.declarersOf(declared, roots).flatMap((piece) =>
      this.callsIn(piece, declared).map((call) => ({
        file: piece.name,
        outline: (endsEarly && call.toAggregate) || call,
      })),
    );
    if (calls.length > 0) return this.hashOf(calls, []);
    const exporters = this.withoutAliases(this.exports.get(declared) ?? []);
    return exporters.length > 0 ? this.hashOf([], exporters) : null;
  }

  private topicOf(declared: DeclaredTopic, namers: readonly Piece[]): TopicPrint {
    const declarers = this.declarersOf(declared, namers);
    const roots = declarers.length > 0 ? declarers : (this.exports.get(declared) ?? namers);
    if (roots === namers || !this.topics.has(declared)) {
      const reached = [...reachOf(roots)];
      const mayVary = ({ kind, name }: Piece): boolean =>
        kind === 'variable' || kind === 'problem' || (kind === 'package' && !DECLARING_PACKAGES.test(name));
      const fields = fieldPrintsOf(declared, {
        hasFixedValues:
          !reached.some(mayVary) && !this.influences.of(roots).problem?.endsWith('while the files are loaded'),
        reachedBy: (text) => this.hashOfNamesIn(text, reached),
      });
      // The text of a function is all that is known of a topic that a package or a factory has made.
      const { upgrade, at } = declared;
      const texts = [typeof upgrade === 'object' ? Object.entries(upgrade) : upgrade, at].map(String);
      this.topics.set(declared, { code: this.ownCodeOf(declared, roots) ?? shortHashOf(texts), fields });
    }
    return this.topics.get(declared)!;
  }

  /** Covers what the functions in these statements name, as far as the text has those names too. */
  private hashOfNamesIn(text: string, statements: readonly Piece[]): string {
    const words = new Set(text.match(/[\p{ID_Continue}$]+/gu));
    const hashes = statements
      .flatMap(({ links }) => links)
      .filter(({ path, isLater }) => isLater && path.length > 0 && path.every((name) => words.has(name)))
      .map(({ targets }) => this.withoutAliases(targets).filter((each) => isStatement(each) || each.kind === 'package'))
      .flatMap((targets) => (targets.length > 0 ? this.hashOf([], targets) : []));
    return [...new Set(hashes)].toSorted().join();
  }

  /** Covers the outlines and pieces, all that these name, and the statements that change any of that while the files load. */
  private hashOf(outlines: readonly PlacedOutline[], roots: readonly Piece[]): string {
    const numbers = new Map<Piece, number>();
    const numberOf = (piece: Piece): number => numbers.get(piece) ?? numbers.set(piece, numbers.size).size - 1;
    const describe = ({ file, outline }: PlacedOutline): unknown => [
      outline.hash,
      outline.paths.map((path) => this.targetsOf(file, path).map(numberOf)),
    ];
    const described: unknown[] = [outlines.map(describe), roots.map(numberOf)];
    // The loop also meets the pieces that it adds.
    for (const piece of numbers.keys()) {
      if (isStatement(piece)) described.push(piece.outline && describe({ file: piece.name, outline: piece.outline }));
      else described.push(piece.kind === 'package' ? packagePrintOf(piece.name) : '');
      described.push(this.influences.changersOf(piece).map(numberOf));
    }
    return shortHashOf(described);
  }

  private targetsOf(file: string, path: NamePath): Piece[] {
    return this.withoutAliases(this.code.resolve(file, path));
  }

  private withoutAliases(given: readonly Piece[]): Piece[] {
    const isAlias = (piece: Piece): boolean =>
      isStatement(piece) && (piece.form === 'import' || piece.outline?.isAlias === true);
    return [...reachOf(given, (_, from) => isAlias(from))].filter((piece) => !isAlias(piece));
  }
}
