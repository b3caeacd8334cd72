import { isBuiltin } from 'node:module';
import { LINKS, VIEWS_SPECIFIER, shown, type ViewCode } from '../view-code.js';
import { NO_ARGUMENTS, WRITING_GETTER, type NamePath, type Statement, type Use } from './statements.js';

/** Something that code can name. */
export interface Piece {
  /**
   * `environment` is `process.env` without the name of a variable, `location` is where the files or the process are, and `chance` is a
   * clock or a random number. A `problem` is something that no key can cover, and `plain` is the rest of JavaScript.
   */
  readonly kind:
    | 'statement'
    | 'package'
    | 'views'
    | 'variable'
    | 'environment'
    | 'location'
    | 'chance'
    | 'problem'
    | 'plain';
  /** The file of a statement or of a package, the name of a variable, or a phrase such as `views.ts uses node:fs`. */
  readonly name: string;
  readonly links: readonly Link[];
}

export interface Link extends Use {
  readonly targets: readonly Piece[];
}

export interface LinkedStatement extends Piece, Statement {
  readonly isEsm: boolean;
  /** The number of statements, in all files, that run before this one. */
  readonly position: number;
  links: readonly Link[];
}

const PURE_MODULES =
  /^(assert|buffer|crypto|events|path|process|punycode|querystring|string_decoder|url|util|zlib)(\/|$)/;
const CHANCE =
  /^(Date|Math|crypto|Temporal)$|^(Date\.now|Math\.random|Temporal\.Now|performance)\b|^crypto\.(.*[rR]andom|generate|subtle|webcrypto)/;
/** Without arguments, the functions of these packages give the present time or a random value. */
const CHANCE_PACKAGES = /^(dayjs|moment(-timezone)?|luxon|date-fns|uuid|nanoid|ulid|@paralleldrive\/cuid2)(\/|$)/;
const OUTSIDE = new RegExp(
  `^(eval|Function|require|module|globalThis|global|process|fetch|WebSocket|EventSource|navigator|localStorage|__dirname|__filename|${LINKS}|${WRITING_GETTER}|path\\.(resolve|relative)|util\\.parseArgs)(\\.|$)`,
);
const LOCATION = new RegExp(
  `^(__dirname|__filename|${LINKS}\\.meta\\.(url|dirname|filename)|process\\.cwd|path\\.(resolve|relative))(\\.|$)`,
);
const PLAIN_PROCESS = /^process\.(platform|arch|version|exit|loadEnvFile|stdout\.write|stderr\.write)(\.|$)/;

export const isStatement = (piece: Piece): piece is LinkedStatement => piece.kind === 'statement';

/** Returns the pieces and all that they name, in an order that does not depend on the order of the statements. */
export const reachOf = (
  pieces: Iterable<Piece>,
  follows: (link: Link, from: Piece) => boolean = () => true,
): Set<Piece> => {
  const reached = new Set(pieces);
  for (const piece of reached)
    for (const link of piece.links) if (follows(link, piece)) for (const target of link.targets) reached.add(target);
  return reached;
};

/** The statements of all loaded files, each linked to what its names stand for. */
export class LinkedCode {
  /** They are in the order in which they run. */
  readonly statements: LinkedStatement[] = [];
  private readonly declarers = new Map<string, Map<string, LinkedStatement[]>>();
  private readonly others = new Map<string, Piece>();

  /** `files` has the statements of each file, in the order in which the files began to run. */
  constructor(
    private readonly code: ViewCode,
    private readonly files: ReadonlyMap<string, readonly Statement[]>,
  ) {
    for (const file of files.keys()) this.place(file);
    for (const each of this.statements)
      each.links =
        each.form === 'import' ? [] : each.uses.map((use) => ({ ...use, targets: this.targetsOf(each.name, use) }));
  }

  /** The files of packages that any statement imports, in the order in which they are loaded. */
  get packageFiles(): string[] {
    const pieces = this.statements.flatMap(({ form, name, origin, links }) =>
      form === 'import' ? this.resolve(name, origin) : links.flatMap(({ targets }) => targets),
    );
    return [...new Set(pieces.flatMap(({ kind, name }) => (kind === 'package' ? name : [])))];
  }

  /** Returns the pieces that a name stands for in a file. */
  resolve(file: string, path: NamePath): Piece[] {
    const [name, ...members] = path;
    if (name === undefined) return [];
    if (name === 'import') return this.imported(file, members[0], members.slice(1));
    const declarers = this.declarers.get(file)!.get(name) ?? [];
    if (name === 'exports') return this.exported(file, members);
    if (declarers.length === 0) return [this.global(file, path)];
    // An imported module counts whole if its name is also given another value.
    return declarers.flatMap((each) =>
      each.form === 'import'
        ? [...this.resolve(file, [...each.origin, ...(declarers.length === 1 ? members : [])]), each]
        : each,
    );
  }

  private targetsOf(file: string, { path, isLater }: Use): Piece[] {
    const targets = this.resolve(file, path);
    const isLate = isLater && path[0] === 'import' && targets.some(isStatement);
    return isLate ? [this.other('problem', `${shown(file)} uses require or import() in a function`)] : targets;
  }

  private place(file: string): void {
    const statements = this.files.get(file);
    if (statements === undefined || this.declarers.has(file)) return;
    const declarers = new Map<string, LinkedStatement[]>();
    this.declarers.set(file, declarers);
    const { isEsm } = this.code.compiled(file);
    for (const statement of statements) {
      const paths =
        statement.form === 'star'
          ? [statement.origin]
          : statement.uses.flatMap((use) => (use.isLater ? [] : [use.path]));
      for (const [name, specifier] of paths)
        if (name === 'import' && specifier !== VIEWS_SPECIFIER && !isBuiltin(specifier))
          this.place(this.code.resolve(specifier, file)?.path ?? '');
      const position = this.statements.length;
      const linked: LinkedStatement = { ...statement, kind: 'statement', name: file, isEsm, position, links: [] };
      this.statements.push(linked);
      for (const name of statement.form === 'star' ? ['*'] : new Set(statement.declares))
        declarers.set(name, [...(declarers.get(name) ?? []), linked]);
    }
  }

  private imported(file: string, specifier: string, members: NamePath, seen?: Set<string>): Piece[] {
    if (specifier === VIEWS_SPECIFIER) return [this.other('views', specifier)];
    if (isBuiltin(specifier)) {
      const name = specifier.replace(/^node:/, '');
      if (!PURE_MODULES.test(name)) return [this.other('problem', `${shown(file)} uses node:${name}`)];
      return [this.global(file, [name.split('/')[0], ...members.slice(members[0] === 'default' ? 1 : 0)])];
    }
    if (members.at(-1) === NO_ARGUMENTS && CHANCE_PACKAGES.test(specifier))
      return [this.other('chance', `${shown(file)} uses ${specifier} for the time or a random value`)];
    const target = this.code.resolve(specifier, file);
    if (target !== null && !target.isOwn) return [this.other('package', target.path)];
    if (target !== null && this.files.has(target.path)) return this.exported(target.path, members, seen);
    return [
      this.other(
        'problem',
        `${shown(file)} uses require or import() for ${specifier}, which is not loaded at the start`,
      ),
    ];
  }

  /** Returns all exports if the name is none of them. `seen` has the files whose `export *` has led here. */
  private exported(file: string, members: NamePath, seen?: Set<string>): Piece[] {
    if (seen?.has(file)) return [];
    const declarers = this.declarers.get(file)!;
    const isWhole = members.length === 0 || (members[0] === 'default' && !declarers.has('exports.__esModule'));
    const names = isWhole
      ? [...declarers.keys()].filter((name) => /^exports(\.|$)/.test(name))
      : ['exports', `exports.${members[0]}`];
    const found: Piece[] = names.flatMap((name) => declarers.get(name) ?? []);
    const passed = (seen ?? new Set<string>()).add(file);
    for (const { origin } of declarers.get('*') ?? [])
      found.push(...this.imported(file, origin[1], isWhole ? [] : members, passed));
    return found.length > 0 || isWhole || seen ? found : this.exported(file, []);
  }

  private global(file: string, path: NamePath): Piece {
    if (/^global(This)?$/.test(path[0]) && path.length > 1) return this.global(file, path.slice(1));
    if (path.at(-1) === NO_ARGUMENTS) return this.global(file, path.slice(0, -1));
    const text = path.join('.');
    if (text.startsWith('process.env.') && !(path[2] in Object.prototype)) return this.other('variable', path[2]);
    if (path[0] === 'process' && path[1] === 'env') return this.other('environment', '');
    if (CHANCE.test(text)) return this.other('chance', `${shown(file)} uses ${text}`);
    if (!OUTSIDE.test(text) || PLAIN_PROCESS.test(text)) return this.other('plain', '');
    const what = path
      .slice(0, 2)
      .join('.')
      .replace(`${LINKS}.meta`, 'import.meta')
      .replace(new RegExp(`^(require|${LINKS}\\.import)$`), 'require or import() with a computed name')
      .replace(/^(process|globalThis|global)$/, 'all of $1');
    return this.other(LOCATION.test(text) ? 'location' : 'problem', `${shown(file)} uses ${what}`);
  }

  private other(kind: Piece['kind'], name: string): Piece {
    const id = `${kind} ${name}`;
    if (!this.others.has(id)) this.others.set(id, { kind, name, links: [] });
    return this.others.get(id)!;
  }
}
