/**
 * Describes the top-level statements of a compiled module. Compiled code has no types, and its enums, decorators and exports are plain
 * JavaScript. Bundles store these descriptions, so a change of their meaning needs a new field in `BundledModule`.
 */
import { createHash } from 'node:crypto';
import type typescript from 'typescript';
import { LINKS } from '../view-code.js';
import { outlineOf, type StatementOutline } from './outlines.js';

/** A name of the module or a global one, and then its members. An import begins with `import` and the specifier. It is empty if unknown. */
export type NamePath = readonly string[];

export interface Use {
  readonly path: NamePath;
  /** Whether it stands in a function, so that it happens only when that is called. */
  readonly isLater: boolean;
  readonly isWrite: boolean;
}

/** A call that is made when the statement runs. */
export interface Call {
  /** The start of the chain of calls, such as `z.string` in `z.string().min(1)`. */
  readonly root: NamePath;
  readonly method: string;
  /** The range of the statement's uses that the call can get at. */
  readonly from: number;
  readonly to: number;
}

export interface Statement {
  /** Comments do not change it. */
  readonly hash: string;
  /** An `import` only names a module, and a `star` is `export *`. A function or a primitive is `fixed`. An `effect` declares nothing. */
  readonly form: 'import' | 'star' | 'hoisted' | 'fixed' | 'value' | 'effect';
  /** The names that it declares or assigns. An export is `exports.NAME`, and a replacement of all exports is `exports`. */
  readonly declares: readonly string[];
  /** The root of the chain that gives it its value. */
  readonly origin: NamePath;
  readonly uses: readonly Use[];
  readonly calls: readonly Call[];
  /** Bundles of 0.6.0 lack it. */
  readonly outline?: StatementOutline;
}

/** The path that stands for a write by a getter, which any read of a property could set off. */
export const WRITING_GETTER = 'a getter that changes something';
/** The end of a path that is called without arguments. */
export const NO_ARGUMENTS = '()';
/** The methods of schemas that run the users' functions, and return data. */
export const PARSING = /parse|validate|decode|encode|assert|cast|^test/i;

const WRITES_RECEIVER =
  /^(push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin|add|delete|clear|next|return|throw|config|configure|register|addMethod|(set|write)([A-Z]\w*)?)$/;
const WRITER_OF_LIST = /\.(push|unshift|splice|add|set|delete)$/;
const WRITES_ARGUMENT =
  /^(globalThis\.)?(Object|Reflect)\.(assign|define|set|delete|freeze|seal|prevent|apply|construct)/;
const RETURNS_COPY = /^(slice|map|flatMap|filter|concat|keys|values|entries|from|fromEntries|split|toSorted)$/;
const HELPER = /^var (__\w+) = \(this && this\.\1\) \|\|/;
const EXPORT_DESCRIPTOR = /^\{ (value: true|enumerable: true, get: function \(\) \{ return [\w$.()]+; \}) \}$/;
const LOADERS = ['require', `${LINKS}.load`, `${LINKS}.import`];
const WRAPPERS = ['__importDefault', '__importStar', `${LINKS}.namespace`];

type Node = typescript.Node;

/** A local name is `isNew` if it holds an object that its own function has made, which that function may change without effect. */
type Locals = ReadonlyMap<string, { readonly owner: Node | null; readonly isNew: boolean }>;

export const hashOf = (content: string | Buffer): string => createHash('sha256').update(content).digest('base64url');

export const statementsIn = (ts: typeof typescript, code: string): Statement[] => {
  const file = ts.createSourceFile('module.js', `${code}\nexport {};`, ts.ScriptTarget.Latest, true, ts.ScriptKind.JS);
  const printer = ts.createPrinter({ removeComments: true });
  const nodes = file.statements.slice(0, -1).filter((node) => !HELPER.test(node.getText()));
  const topNames = new Set(nodes.flatMap((node) => declaredBy(ts, node).map(([name]) => name)));
  const isStrict = nodes.length > 0 && /^['"]use strict/.test(nodes[0].getText());
  const assigned = new Set<string>();
  const imports = new Map<string, string>();
  return nodes.slice(isStrict ? 1 : 0).flatMap((node) => {
    const text = printer.printNode(ts.EmitHint.Unspecified, node, file);
    const reader = new StatementReader(ts, topNames);
    const found = reader.read(node);
    // The compiler begins a module with a list of all exports, which changes with each new one.
    if (/^(exports\.[^ ]+ = )+void 0;$/.test(text) && !found.declares.some((name) => assigned.has(name))) return [];
    for (const name of found.declares) assigned.add(name);
    if (found.form === 'import') imports.set(found.declares[0], found.origin[1]);
    const outline = outlineOf(ts, node, { uses: reader.pathsByNode, declares: found.declares, imports });
    return { hash: hashOf(`${isStrict} ${text}`), ...found, outline };
  });
};

/** Returns the names that a statement or a part of one declares, each with its value if that is a plain constant. */
const declaredBy = (ts: typeof typescript, node: Node | undefined): [string, Node?][] => {
  if (node === undefined) return [];
  if (ts.isIdentifier(node)) return [[node.text]];
  if (ts.isVariableStatement(node)) return declaredBy(ts, node.declarationList);
  if (ts.isVariableDeclarationList(node)) return node.declarations.flatMap((each) => declaredBy(ts, each));
  if (ts.isObjectBindingPattern(node) || ts.isArrayBindingPattern(node))
    return [...node.elements].flatMap((each) => declaredBy(ts, each));
  if (ts.isVariableDeclaration(node) && ts.isIdentifier(node.name) && node.parent.flags & ts.NodeFlags.Const)
    return [[node.name.text, node.initializer]];
  const isNamed =
    ts.isVariableDeclaration(node) ||
    ts.isBindingElement(node) ||
    ts.isParameter(node) ||
    ts.isFunctionDeclaration(node) ||
    ts.isClassDeclaration(node);
  return isNamed ? declaredBy(ts, node.name) : [];
};

class StatementReader {
  readonly pathsByNode = new Map<Node, NamePath[]>();
  private readonly declares: string[] = [];
  private readonly uses: Use[] = [];
  private readonly calls: Call[] = [];
  private locals: Locals = new Map();
  /** The innermost function or instance field around the visited node. */
  private owner: Node | null = null;
  private isLater = false;
  private isInBlock = false;

  constructor(
    private readonly ts: typeof typescript,
    private readonly topNames: ReadonlySet<string>,
  ) {}

  read(node: Node): Omit<Statement, 'hash'> {
    const { ts, declares, uses, calls } = this;
    const described = (form: Statement['form'], origin: NamePath = []) => ({ form, declares, origin, uses, calls });
    declares.push(...declaredBy(ts, node).map(([name]) => name));
    let value: Node | undefined = ts.isExpressionStatement(node) ? node.expression : undefined;
    if (value && ts.isCallExpression(value)) {
      const [callee, [first, second, third]] = [value.expression.getText(), value.arguments];
      if (callee === '__exportStar' && this.pathOf(first)) return described('star', this.pathOf(first)!);
      if (callee === '__decorate') declares.push(...this.rootOf(second).slice(0, 1));
      const isExport = callee === 'Object.defineProperty' && first.getText() === 'exports';
      if (isExport && ts.isStringLiteral(second) && EXPORT_DESCRIPTOR.test(third.getText())) {
        declares.push(`exports.${second.text}`);
        this.visit(third);
        uses.forEach((use, at) => (uses[at] = { ...use, isLater: false }));
        return described('fixed', uses[0]?.path);
      }
    }
    this.visit(node);
    if (ts.isFunctionDeclaration(node)) return described('hoisted');
    if (ts.isVariableStatement(node)) {
      const [{ name, initializer }, ...others] = node.declarationList.declarations;
      // The compiler declares an enum by a `var` without a value.
      if (/^var [\w$]+;$/.test(node.getText())) return described('fixed');
      if (others.length > 0 || initializer === undefined) return described('value');
      const path = this.pathOf(initializer);
      if (ts.isIdentifier(name) && path?.[0] === 'import' && path.length === 2) return described('import', path);
      value = initializer;
    } else if (value === undefined || declares.length === 0) {
      return described(ts.isClassDeclaration(node) || ts.isEmptyStatement(node) ? 'value' : 'effect');
    }
    while (ts.isBinaryExpression(value) && value.operatorToken.kind === ts.SyntaxKind.EqualsToken) value = value.right;
    return described(this.isFixed(value) ? 'fixed' : 'value', this.rootOf(value));
  }

  private visit(node: Node): void {
    const { ts, locals, owner, isLater, isInBlock } = this;
    const path = this.pathOf(node);
    if (path !== null) return this.visitPath(node, path);
    if (node.kind === ts.SyntaxKind.ThisKeyword) {
      // Outside classes and objects, `this` can be the module's exports.
      if (!ts.findAncestor(node, (each) => ts.isClassLike(each) || ts.isObjectLiteralExpression(each)))
        this.use(['exports']);
      return;
    }
    if (ts.isCallExpression(node) || ts.isNewExpression(node)) return this.visitCall(node, node.expression);
    if (ts.isTaggedTemplateExpression(node)) return this.visitCall(node, node.tag);
    const target = this.targetOf(node);
    if (target !== null && this.assign(target) && ts.isBinaryExpression(node))
      if (node.operatorToken.kind === ts.SyntaxKind.EqualsToken) return this.visit(node.right);

    const { name, propertyName, label } = node as { name?: Node; propertyName?: Node; label?: Node };
    const isName = (child: Node): boolean => child === name || child === propertyName || child === label;
    if (name && ts.isComputedPropertyName(name)) this.visit(name);
    this.enter(node);
    ts.forEachChild(node, (child) => {
      const isSkipped = ts.isIdentifier(child)
        ? !ts.isShorthandPropertyAssignment(node)
        : child === name && ts.isComputedPropertyName(child);
      if (!(isName(child) && isSkipped)) this.visit(child);
    });
    Object.assign(this, { locals, owner, isLater, isInBlock });
  }

  /** Notes the scope that a node opens. A `var` counts only in its block, so that a doubtful name is taken for one of the module. */
  private enter(node: Node): void {
    const { ts } = this;
    const isStatic = (ts.getCombinedModifierFlags(node as typescript.Declaration) & ts.ModifierFlags.Static) !== 0;
    let declarations: readonly (Node | undefined)[] = [];
    if (ts.isFunctionLike(node) || (ts.isPropertyDeclaration(node) && !isStatic)) {
      this.owner = node;
      // Reading a property is not noted as a call, so the getters that need no instance count as run at once.
      this.isLater ||= !(ts.isGetAccessor(node) && (isStatic || ts.isObjectLiteralExpression(node.parent)));
      if (ts.isFunctionLike(node)) declarations = node.parameters;
    } else if (ts.isBlock(node)) declarations = node.statements;
    else if (ts.isCatchClause(node)) declarations = [node.variableDeclaration];
    else if (ts.isForStatement(node) || ts.isForOfStatement(node) || ts.isForInStatement(node))
      declarations = node.initializer && ts.isVariableDeclarationList(node.initializer) ? [node.initializer] : [];
    this.isInBlock ||= ts.isBlock(node) || ts.isClassLike(node);
    const names = declarations.flatMap((each) => declaredBy(ts, each));
    if (names.length === 0) return;
    const locals = new Map(this.locals);
    for (const [name, value] of names) {
      const isNew = value === undefined ? this.isEnumBody(node) : !ts.isIdentifier(value) && this.isNew(value);
      locals.set(name, { owner: this.owner, isNew });
    }
    this.locals = locals;
  }

  private visitPath(node: Node, path: NamePath): void {
    const { ts } = this;
    const { parent } = node;
    const isPlainDate =
      ts.isNewExpression(parent) &&
      parent.expression === node &&
      parent.arguments?.some((each) => !ts.isSpreadElement(each));
    const isCompared = ts.isBinaryExpression(parent) && parent.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword;
    const isMetadata = (each: Node): boolean => ts.isCallExpression(each) && each.expression.getText() === '__metadata';
    if (/^(Date|Function)$/.test(path.join()) && !this.topNames.has(path[0]))
      if ((isPlainDate && path[0] === 'Date') || isCompared || ts.findAncestor(node, isMetadata)) return;
    const pattern = ts.isVariableDeclaration(parent) && ts.isObjectBindingPattern(parent.name) ? parent.name : null;
    const paths = (pattern?.elements ?? []).map(({ dotDotDotToken, name, propertyName = name }) =>
      !dotDotDotToken && ts.isIdentifier(propertyName) ? [...path, propertyName.text] : path,
    );
    const isCalled = ts.isCallExpression(parent) && parent.expression === node;
    this.pathsByNode.set(node, paths.length > 0 ? paths : [path]);
    for (const each of this.pathsByNode.get(node)!) {
      this.use(each);
      // A function that writes may be called under another name.
      if (!isCalled && (WRITES_ARGUMENT.test(each.join('.')) || WRITER_OF_LIST.test(each.join('.'))))
        this.use([], true);
    }
  }

  private visitCall(node: Node, given: Node): void {
    const { ts } = this;
    const from = this.uses.length;
    const callee = this.bare(given);
    const name = this.pathOf(callee)?.join('.') ?? '';
    const [first] = (node as typescript.CallExpression).arguments ?? [];
    const method = this.methodOf(callee);
    const receiver = this.isMember(callee) ? callee.expression : callee;
    if (WRITES_ARGUMENT.test(name) && first) this.write(first);
    else if (WRITES_RECEIVER.test(method) || (method === '' && this.isMember(callee))) this.write(receiver);
    else if (/^(call|apply|bind)$/.test(method) && WRITES_RECEIVER.test(this.methodOf(receiver))) this.use([], true);
    if (name !== '' && first === undefined) this.use([...this.pathOf(callee)!, NO_ARGUMENTS]);
    if (method === 'constructor') this.use(['Function']);
    ts.forEachChild(node, (child) => this.visit(child));
    if (this.isLater || /^__(metadata|param)$/.test(name)) return;
    const range = this.isInBlock ? { from: 0, to: Number.MAX_SAFE_INTEGER } : { from, to: this.uses.length };
    const decorators = name === '__decorate' && ts.isArrayLiteralExpression(first) ? first.elements : null;
    for (const each of decorators ?? [callee]) {
      const isOfParameter = ts.isCallExpression(each) && each.expression.getText() === '__param';
      const root = this.rootOf(isOfParameter ? each.arguments[1] : each);
      if (root[0] !== '__metadata') this.calls.push({ root, method, ...range });
    }
  }

  /** Returns what the node assigns, increments or deletes. */
  private targetOf(node: Node): Node | null {
    const { ts } = this;
    const { FirstAssignment, LastAssignment, PlusPlusToken, MinusMinusToken } = ts.SyntaxKind;
    if (ts.isBinaryExpression(node))
      return node.operatorToken.kind >= FirstAssignment && node.operatorToken.kind <= LastAssignment ? node.left : null;
    if (ts.isPrefixUnaryExpression(node) || ts.isPostfixUnaryExpression(node))
      return node.operator === PlusPlusToken || node.operator === MinusMinusToken ? node.operand : null;
    if (ts.isForOfStatement(node) || ts.isForInStatement(node))
      return ts.isVariableDeclarationList(node.initializer) ? null : node.initializer;
    return ts.isDeleteExpression(node) ? node.expression : null;
  }

  /** Notes an assignment. Returns true if it gives a name of the module its value while the module loads. */
  private assign(given: Node): boolean {
    const { ts } = this;
    const target = this.bare(given);
    const path = this.pathOf(target);
    const isOfModule = path?.[0] === 'exports' ? path.length <= 2 : path?.length === 1 && this.topNames.has(path[0]);
    if (isOfModule && this.owner === null) return this.declares.push(path!.join('.')) > 0;
    if (path !== null) this.write(target);
    else if (this.isMember(target)) this.write(target.expression);
    else if (ts.isIdentifier(target)) {
      if (this.locals.get(target.text)!.owner !== this.owner) this.write(target);
    } else {
      // Each name in a pattern may be assigned.
      const from = this.uses.length;
      this.visit(target);
      for (const use of [{ path: [] }, ...this.uses.slice(from)]) this.use(use.path, true);
    }
    return false;
  }

  private write(object: Node): void {
    if (this.isNew(object)) return;
    let named = this.bare(object);
    while (this.pathOf(named) === null && this.isMember(named)) named = this.bare(named.expression);
    this.use(this.pathOf(named) ?? [], true);
    if (this.owner !== null && this.ts.isGetAccessor(this.owner)) this.use([WRITING_GETTER]);
  }

  private use(path: NamePath, isWrite = false): void {
    this.uses.push({ path, isLater: this.isLater, isWrite });
  }

  private isNew(given: Node): boolean {
    const { ts, owner } = this;
    const node = this.bare(given);
    if (ts.isIdentifier(node))
      return this.locals.get(node.text)?.isNew === true && this.locals.get(node.text)!.owner === owner;
    if (node.kind === ts.SyntaxKind.ThisKeyword)
      return owner === null ? this.isInBlock : ts.isConstructorDeclaration(owner);
    if (ts.isCallExpression(node))
      return this.isMember(node.expression) && RETURNS_COPY.test(this.methodOf(node.expression));
    return ts.isArrayLiteralExpression(node) || ts.isObjectLiteralExpression(node) || ts.isNewExpression(node);
  }

  private isFixed(given: Node): boolean {
    const { ts } = this;
    const node = this.bare(given);
    if (ts.isBinaryExpression(node)) return this.isFixed(node.left) && this.isFixed(node.right);
    if (ts.isCallExpression(node))
      return this.isEnumBody(this.bare(node.expression)) || /^(Number|String)$/.test(node.expression.getText());
    return (
      ts.isFunctionLike(node) ||
      ts.isStringLiteralLike(node) ||
      ts.isNumericLiteral(node) ||
      ts.isPrefixUnaryExpression(node)
    );
  }

  /** The compiler writes an enum as `(function (E) { E["A"] = "a"; })(E || (E = {}))`. */
  private isEnumBody(node: Node): boolean {
    const { ts } = this;
    if (!ts.isFunctionExpression(node) || !ts.isCallExpression(node.parent.parent)) return false;
    const name = node.parameters[0]?.getText();
    const isFilled = node.body.statements.every((each) => each.getText().startsWith(`${name}[`));
    return isFilled && node.parent.parent.arguments[0]?.getText().startsWith(`${name} || (`) === true;
  }

  private pathOf(given: Node): NamePath | null {
    const { ts } = this;
    const node = this.bare(given);
    if (ts.isIdentifier(node)) return this.locals.has(node.text) ? null : [node.text];
    if (this.isMember(node)) {
      const [base, name] = [this.pathOf(node.expression), this.methodOf(node)];
      if (base === null || name === '') return null;
      if (name === 'exports' && base.join() === 'module' && !this.topNames.has('module')) return ['exports'];
      const isLoaded =
        name === 'exports' && base[0] === 'import' && node.expression.getText().startsWith(`(await ${LINKS}.load(`);
      return isLoaded && base.length === 2 ? base : [...base, name];
    }
    if (!ts.isCallExpression(node) || node.arguments.length !== 1) return null;
    const [callee, [argument]] = [node.expression.getText(), node.arguments];
    if (WRAPPERS.includes(callee)) return this.pathOf(argument);
    const isLoad = LOADERS.includes(callee) && !this.locals.has(callee) && !this.topNames.has(callee);
    return isLoad && ts.isStringLiteralLike(argument) ? ['import', argument.text] : null;
  }

  /** Returns the start of a chain of calls. What a schema has parsed is plain data, so such a chain has no root. */
  private rootOf(given: Node): NamePath {
    const node = this.bare(given);
    const path = this.pathOf(node);
    if (path !== null) return path;
    if (this.isMember(node)) return this.rootOf(node.expression);
    const isLink = this.ts.isCallExpression(node) && !PARSING.test(this.methodOf(this.bare(node.expression)));
    return isLink ? this.rootOf(node.expression) : [];
  }

  /** Returns the last name of an expression, or nothing if that is computed. */
  private methodOf(node: Node): string {
    const { ts } = this;
    if (ts.isElementAccessExpression(node))
      return ts.isStringLiteralLike(node.argumentExpression) ? node.argumentExpression.text : '';
    return ts.isPropertyAccessExpression(node) ? node.name.text : ts.isIdentifier(node) ? node.text : '';
  }

  private isMember(node: Node): node is typescript.AccessExpression {
    return this.ts.isPropertyAccessExpression(node) || this.ts.isElementAccessExpression(node);
  }

  /** Strips parentheses, `await`, and the `0,` with which the compiler calls an imported function. */
  private bare(node: Node): Node {
    const { ts } = this;
    if (ts.isParenthesizedExpression(node) || ts.isAwaitExpression(node)) return this.bare(node.expression);
    const isDetached =
      ts.isBinaryExpression(node) &&
      node.operatorToken.kind === ts.SyntaxKind.CommaToken &&
      ts.isNumericLiteral(node.left);
    return isDetached ? this.bare(node.right) : node;
  }
}
