/**
 * Finds the statements that can decide a declaration's results. These are the ones that it reaches by name, and those that can change
 * what the former see:
 *
 * 1. An effect counts for every declaration. It is a statement that declares nothing, or that writes to something while its file loads,
 *    also through the functions that it may call.
 * 2. A statement that calls a package while its file loads may change that package and the objects that it passes. It counts for the
 *    declarations that reach one of them. The packages that only build declarations are exempt.
 * 3. A declaration whose functions write to something counts for those that reach an object or variable which these functions name.
 */
import { isStatement, reachOf, type Link, type LinkedCode, type LinkedStatement, type Piece } from './linked-code.js';
import { PARSING, hashOf, type NamePath } from './statements.js';

/** The calls of these packages keep the functions that they get for later, and change no argument. */
export const DECLARING_PACKAGES =
  /[/\\]node_modules[/\\](zod|valibot|arktype|yup|typebox|@sinclair[/\\]typebox|@nestjs[/\\][\w-]+|class-validator|class-transformer|typeorm|tideline)[/\\](?!.*node_modules)/;
/** A schema also has plain lists, whose methods call a function at once. */
const OF_LISTS = /^(map|flatMap|filter|forEach|reduce|reduceRight|find\w*|some|every|then|apply|call)$/;
/** Code that is made or loaded at run time can change anything. */
const UNSEEN_CODE = / uses (eval|Function|require|node:(vm|module))\b/;

export interface Influence {
  readonly pieces: readonly Piece[];
  /** Covers the statements, what their names stand for, and their order where that matters. It has no path of a file. */
  readonly hash: string;
  /** A phrase such as `views.ts uses node:fs`, if the pieces do not decide the results. */
  readonly problem: string | null;
}

const targetsOf = (links: readonly Link[]): Piece[] => links.flatMap(({ targets }) => targets);
const linksOf = (pieces: Iterable<Piece>): Link[] => [...pieces].flatMap(({ links }) => links);
const hasUnseenCode = (links: readonly Link[]): boolean =>
  targetsOf(links).some(({ kind, name }) => kind === 'problem' && UNSEEN_CODE.test(name));

export class Influences {
  /** The links that each statement may follow while its file loads. */
  private readonly followed = new Map<Piece, Link[]>();
  /** The pieces that a statement may change, or null if it may change any. */
  private readonly changed = new Map<Piece, readonly Piece[] | null>();
  /** The statements that change something while their files load. */
  private readonly actors = new Set<Piece>();
  /** The actors that name each piece with a state, or write to it. */
  private readonly changers = new Map<Piece, Piece[]>();
  private readonly origins = new Map<Piece, Piece | null>();

  /** `declarations` has the statements that export a declaration, whose functions a node will call. */
  constructor(
    private readonly code: LinkedCode,
    declarations: readonly Piece[],
  ) {
    for (const statement of code.statements) this.noteLoading(statement);
    for (const statement of code.statements) if (declarations.includes(statement)) this.noteRunning(statement);
  }

  of(roots: readonly Piece[]): Influence {
    const included = reachOf(roots);
    for (let size = 0; size < included.size;) {
      size = included.size;
      for (const [statement, changed] of this.changed)
        if (!included.has(statement) && (changed?.some((piece) => included.has(piece)) ?? true))
          for (const piece of reachOf([statement])) included.add(piece);
    }
    const pieces = [...included];
    const numbers = new Map(pieces.map((piece, number) => [piece, number]));
    const actors = pieces.filter(isStatement).filter((each) => this.actors.has(each));
    let problem = pieces.find(({ kind }) => kind === 'problem')?.name ?? null;
    const described = pieces.map((piece) => {
      if (!isStatement(piece)) return piece.kind;
      const read = reachOf(targetsOf(this.followed.get(piece)!), ({ isLater }) => !isLater);
      const chance = [...read].find(({ kind }) => kind === 'chance');
      if (chance) problem ??= `${chance.name} while the files are loaded`;
      const unset = [...read].filter(
        (each) => isStatement(each) && each.form !== 'hoisted' && each.position > piece.position,
      );
      return [
        piece.hash,
        piece.isEsm,
        [...piece.links.map(({ targets }) => targets), unset].map((list) => list.map((each) => numbers.get(each))),
        actors.filter(({ position }) => position < piece.position).length,
      ];
    });
    return { pieces, hash: hashOf(JSON.stringify([roots.length, described])), problem };
  }

  /** Returns the statements that are seen to change a piece while the files load. `of` also takes those that might do so unseen. */
  changersOf(piece: Piece): readonly Piece[] {
    return this.changers.get(piece) ?? [];
  }

  private noteLoading(statement: LinkedStatement): void {
    const run = new Set<Link>();
    const calls =
      statement.form === 'effect'
        ? [{ root: [], method: '', from: 0, to: Infinity }, ...statement.calls]
        : statement.calls;
    for (const { root, method, from, to } of calls) {
      const origin = this.originOf(statement.name, root);
      const isParsing = PARSING.test(method) || PARSING.test(origin?.kind === 'views' ? root.at(-1)! : '');
      const isDeclaring =
        origin?.kind === 'views' || (DECLARING_PACKAGES.test(origin?.name ?? '') && !OF_LISTS.test(method));
      if (isDeclaring && !isParsing) continue;
      const given = statement.links.slice(from, to);
      // Nothing calls the functions of a topic or a chain before the node does.
      const isOpen = (piece: Piece): boolean => isParsing || !this.isChain(piece);
      const reached = [...reachOf(targetsOf(given), (_, piece) => isOpen(piece))].filter(isOpen);
      for (const link of [...given, ...linksOf(reached)]) run.add(link);
    }
    const followed = [...statement.links.filter(({ isLater }) => !isLater), ...run];
    this.followed.set(statement, followed);
    const targets = targetsOf([...run]);
    if (statement.form === 'effect' || followed.some(({ isWrite }) => isWrite) || hasUnseenCode(followed))
      this.changed.set(statement, null);
    else if (targets.some(({ kind, name }) => kind === 'package' && !DECLARING_PACKAGES.test(name)))
      this.changed.set(
        statement,
        targets.filter((piece) => piece.kind === 'package' || this.hasState(piece)),
      );
    if (!this.changed.has(statement)) return;
    this.actors.add(statement);
    const isChangeable = (piece: Piece): boolean =>
      piece.kind === 'package'
        ? statement.form === 'effect' && !DECLARING_PACKAGES.test(piece.name)
        : this.hasState(piece) && !DECLARING_PACKAGES.test(this.sourceOf(piece)?.name ?? '');
    const written = targetsOf(followed.filter(({ isWrite }) => isWrite)).filter(isStatement);
    for (const piece of new Set([
      ...written,
      ...(this.changed.get(statement) ?? targetsOf(followed)).filter(isChangeable),
    ]))
      this.changers.set(piece, [...this.changersOf(piece), statement]);
  }

  private noteRunning(statement: LinkedStatement): void {
    const later = linksOf(reachOf([statement])).filter(({ isLater }) => isLater);
    const writes = later.filter(({ isWrite }) => isWrite);
    const known = this.changed.get(statement);
    if (known === null || hasUnseenCode(later) || !targetsOf(writes).every(isStatement))
      this.changed.set(statement, null);
    else if (writes.length > 0) {
      const named = [...reachOf(targetsOf(later))].filter((piece) => this.hasState(piece));
      this.changed.set(statement, [...(known ?? []), ...targetsOf(writes), ...named]);
    }
  }

  private hasState(piece: Piece): boolean {
    return isStatement(piece) && (piece.form === 'value' || piece.form === 'effect') && !this.isChain(piece);
  }

  private isChain(piece: Piece): boolean {
    return isStatement(piece) && this.sourceOf(piece)?.kind === 'views';
  }

  /** Returns the package whose calls have made what a name stands for. */
  private originOf(file: string, path: NamePath): Piece | null {
    const found = this.code.resolve(file, path).filter((each) => !isStatement(each) || each.form !== 'import');
    return found.length === 1 ? this.sourceOf(found[0]) : null;
  }

  private sourceOf(piece: Piece): Piece | null {
    if (!isStatement(piece)) return piece.kind === 'views' || piece.kind === 'package' ? piece : null;
    if (!this.origins.has(piece)) {
      // The first entry ends a circle of names.
      this.origins.set(piece, null);
      this.origins.set(piece, this.originOf(piece.name, piece.origin));
    }
    return this.origins.get(piece)!;
  }
}
