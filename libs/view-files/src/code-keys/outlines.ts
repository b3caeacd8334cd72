/**
 * Describes the part of a statement that decides a view's states. An outline leaves out the layout of the code, the sources and targets of
 * chains, the options that change no state, and the declarations that have outlines of their own. The calls of `tideline/views` are found
 * by their form. If a call is not found, its outline keeps too much, and so a harmless change counts as one of the code.
 */
import { createHash } from 'node:crypto';
import type typescript from 'typescript';
import { VIEWS_SPECIFIER } from '../view-code.js';
import type { NamePath } from './statements.js';

type Node = typescript.Node;

export interface Outline {
  readonly hash: string;
  /** The names that it uses, in their order. */
  readonly paths: readonly NamePath[];
}

/** A call of `topic`, `view` or `to` that stands outside all functions, and has its name as a literal. */
export interface DeclaringCall extends Outline {
  readonly kind: 'topic' | 'view' | 'to';
  readonly name: string;
  /** The view's chain up to its first `aggregate`, if that stands in the same expression. */
  readonly toAggregate?: Outline;
}

export interface StatementOutline extends Outline {
  /** Whether the statement only exports a value under the name that it has already. */
  readonly isAlias: boolean;
  readonly declaringCalls: readonly DeclaringCall[];
}

/** The names that `StatementReader` has found in a statement and in its file. */
export interface StatementNames {
  /** The uses of each expression that names something outside the statement's functions. */
  readonly uses: ReadonlyMap<Node, readonly NamePath[]>;
  readonly declares: readonly string[];
  /** The specifier that each name of an import stands for. */
  readonly imports: ReadonlyMap<string, string>;
}

const STATELESS_OPTIONS =
  /^(name|version|topic|by|indexes|sorted|migrate|from|onError|archive|dates|pairsMax|partitioned|publishTo|lateTo)$/;
const PASSED_OPTIONS = /^(migrate\b|by: \[|from: ['"](retained|latest)['"])/;
const READING_OPTIONS = /^(upgrade|at)$/;
/** Stands for the name that the statement declares, so that `totals` may become `totalsV1`. */
const OWN_NAME = '#';

class Outliner {
  private readonly skipped = new Set<Node>();
  private readonly declaring = new Map<Node, Pick<DeclaringCall, 'kind' | 'name'>>();

  constructor(
    private readonly ts: typeof typescript,
    private readonly names: StatementNames,
  ) {}

  outline(statement: Node): StatementOutline {
    this.findCalls(statement);
    const declaringCalls = Array.from(this.declaring, ([call, named]) => {
      const aggregate = named.kind === 'view' ? this.firstAggregateIn(call) : undefined;
      return { ...named, ...this.outlineOf(call, call), ...(aggregate && { toAggregate: this.outlineOf(aggregate) }) };
    });
    const value = this.valueOf(statement);
    const [path] = this.names.uses.get(value) ?? [];
    const isAlias = path !== undefined && this.wordsOf(path).join() === OWN_NAME;
    return { ...this.outlineOf(value), isAlias, declaringCalls };
  }

  /** A constant has the same value whether it is exported or not. */
  private valueOf(statement: Node): Node {
    const { ts } = this;
    if (ts.isVariableStatement(statement)) {
      const [{ name, initializer }, ...others] = statement.declarationList.declarations;
      return others.length === 0 && ts.isIdentifier(name) ? (initializer ?? statement) : statement;
    }
    const assigned = ts.isExpressionStatement(statement) && statement.expression;
    return assigned && ts.isBinaryExpression(assigned) && /^exports\.[\w$]+ = /.test(assigned.getText())
      ? assigned.right
      : statement;
  }

  private findCalls(node: Node): void {
    if (this.ts.isCallExpression(node)) this.noteCall(node);
    this.ts.forEachChild(node, (child) => this.findCalls(child));
  }

  private noteCall(call: typescript.CallExpression): void {
    const { ts } = this;
    const isAtTop = ts.findAncestor(call, ts.isFunctionLike) === undefined;
    const [first] = call.arguments;
    const last = call.arguments.at(-1);
    const options = last !== undefined && ts.isObjectLiteralExpression(last) ? [...last.properties] : [];
    const optionOf = (name: string): Node | undefined => options.find((each) => each.name?.getText() === name);
    const [module, member, ...others] = this.names.uses.get(call.expression)?.at(-1) ?? [];
    const specifier = others.length === 0 ? this.names.imports.get(module) : undefined;
    // An application may pass our functions on from a file of its own. In a handler, a function with such a name is likely another one.
    const ours = specifier === VIEWS_SPECIFIER || (specifier !== undefined && isAtTop) ? member : '';
    const method = ts.isPropertyAccessExpression(call.expression) ? call.expression.name.text : '';
    const endsChain = (method === 'view' || method === 'to') && optionOf('name') !== undefined;
    const skipOptions = (isSkipped: (name: string) => boolean): void => {
      for (const option of options) if (option.name && isSkipped(option.name.getText())) this.skipped.add(option);
    };
    const noteName = (kind: DeclaringCall['kind'], name: Node | undefined): void => {
      if (isAtTop && name && ts.isStringLiteralLike(name)) this.declaring.set(call, { kind, name: name.text });
    };
    if (/^(fold|events|table)$/.test(ours) || (endsChain && method === 'to')) this.skipped.add(first);
    if (ours === 'fold' || ours === 'View' || endsChain) skipOptions((name) => STATELESS_OPTIONS.test(name));
    if (endsChain) noteName(method, (optionOf('name') as typescript.PropertyAssignment).initializer);
    // A factory of views gets their options, beside others that may decide the states.
    if (isAtTop && optionOf('version') !== undefined)
      for (const option of options) if (PASSED_OPTIONS.test(option.getText())) this.skipped.add(option);
    if (ours === 'topic') {
      skipOptions((name) => !READING_OPTIONS.test(name));
      noteName('topic', first);
    }
  }

  private firstAggregateIn(last: Node): Node | undefined {
    const { ts } = this;
    let found: Node | undefined;
    let link = last;
    while (ts.isCallExpression(link) && ts.isPropertyAccessExpression(link.expression)) {
      if (link !== last && link.expression.name.text === 'view') break;
      if (link.expression.name.text === 'aggregate') found = link;
      link = link.expression.expression;
    }
    return found;
  }

  /** `kept` is the only declaring call that is not left out. */
  private outlineOf(root: Node, kept?: Node): Outline {
    const { ts } = this;
    const words: string[] = [];
    const paths: NamePath[] = [];
    const visit = (node: Node): void => {
      const isLayout = ts.isJSDoc(node) || (/^[,;()]$/.test(node.getText()) && !ts.isForStatement(node.parent));
      if (isLayout || this.skipped.has(node) || (this.declaring.has(node) && node !== kept)) return;
      const used = this.names.uses.get(node);
      if (used !== undefined) {
        paths.push(...used);
        words.push(...used.flatMap((path) => this.wordsOf(path)));
      } else if (ts.isParenthesizedExpression(node)) visit(node.expression);
      else if (ts.isStringLiteralLike(node)) words.push(`'${node.text}`);
      else if (this.isOwnName(node)) words.push(OWN_NAME);
      else if (ts.isToken(node)) words.push(node.getText().replaceAll('\r\n', '\n'));
      else {
        words.push('(');
        for (const child of node.getChildren()) visit(child);
        words.push(')');
      }
    };
    visit(root);
    return { hash: createHash('sha256').update(JSON.stringify(words)).digest('base64url'), paths };
  }

  private isOwnName(node: Node): boolean {
    const { ts } = this;
    const isDeclared = ts.isClassLike(node.parent) || ts.isBinaryExpression(node.parent);
    return ts.isIdentifier(node) && isDeclared && this.names.declares.includes(node.text);
  }

  /** The module is left out of a name, so that a function may be exported, or move to another file. */
  private wordsOf(path: NamePath): string[] {
    const { imports, declares } = this.names;
    const [name, ...members] =
      path.length > 1 && (path[0] === 'exports' || imports.has(path[0])) ? path.slice(1) : path;
    const isOwn = declares.includes(name) || declares.includes(`exports.${name}`);
    return [isOwn ? OWN_NAME : name, ...members.map((member) => `.${member}`)];
  }
}

export const outlineOf = (ts: typeof typescript, statement: Node, names: StatementNames): StatementOutline =>
  new Outliner(ts, names).outline(statement);
