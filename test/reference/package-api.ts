import { relative, sep } from 'node:path';
import ts from 'typescript';
import { INTERNAL_MEMBERS } from './api-outline.js';
import { commentOf } from './doc-comments.js';

/** A function or a method: one overload of it, or the only one. */
export interface Call {
  readonly signature: string;
  readonly comment: string;
  readonly mentions: readonly ts.Symbol[];
}

export interface Field {
  readonly name: string;
  readonly type: string;
  readonly comment: string;
  readonly mentions: readonly ts.Symbol[];
}

/** What a reader is told of a function, constant, class or type. */
export interface Described {
  readonly comment: string;
  /** The overloads of a function; else the declaration, if it says more than the name. */
  readonly calls: readonly Call[];
  readonly isFunction: boolean;
  /** The class that a class extends. */
  readonly base?: ts.Symbol;
  readonly fields: readonly Field[];
  readonly methods: ReadonlyMap<string, readonly Call[]>;
}

const SIGNATURE_COLUMNS_MAX = 110;
/** The files that the compiler may import. Types from elsewhere are shown by their names, and reading them would triple the time. */
const READ = /^(package\.json|libs\/(client|kernel|net|views|wire)\/|apps\/(materializer|package|standalone)\/)/;
const HIDDEN = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
const NEST_HOOK = /^on(Module|Application)[A-Z]/;

/** A node's source, without its indentation and without `readonly` before fields. */
const textOf = (node: ts.Node): string => {
  const { text } = node.getSourceFile();
  const indentation = /^ */.exec(text.slice(text.lastIndexOf('\n', node.getStart()) + 1))![0];
  return node
    .getText()
    .replaceAll(`\n${indentation}`, '\n')
    .replace(/readonly (?=\w+\??:)/g, '');
};

const typeParametersOf = ({ typeParameters }: { readonly typeParameters?: readonly ts.Node[] }): string =>
  typeParameters === undefined ? '' : `<${typeParameters.map(textOf).join(', ')}>`;

const isDeprecated = (node: ts.Node): boolean => commentOf(node).includes('@deprecated');

const isPublic = (member: ts.Declaration): boolean =>
  (ts.getCombinedModifierFlags(member) & HIDDEN) === 0 && !isDeprecated(member);

/** The types of the package's entry points, read by the compiler. */
export class PackageApi {
  /** The exports in an entry point's block with `@deprecated`, which the reference leaves out. */
  readonly deprecated: ReadonlySet<ts.Symbol>;
  private readonly program: ts.Program;
  private readonly checker: ts.TypeChecker;

  constructor(entryFiles: readonly string[]) {
    const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile) as { config: { compilerOptions: object } };
    const options = { ...ts.convertCompilerOptionsFromJson(config.compilerOptions, process.cwd()).options, types: [] };
    const host = ts.createCompilerHost(options);
    host.fileExists = (path) => READ.test(relative('.', path).replaceAll(sep, '/')) && ts.sys.fileExists(path);
    host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone;
    this.program = ts.createProgram(entryFiles, options, host);
    this.checker = this.program.getTypeChecker();
    this.deprecated = new Set(
      entryFiles
        .flatMap((file) => this.program.getSourceFile(file)!.statements.filter(ts.isExportDeclaration))
        .filter(isDeprecated)
        .flatMap(({ exportClause }) => (exportClause as ts.NamedExports).elements)
        .map(({ name }) => this.resolved(this.checker.getSymbolAtLocation(name)!)),
    );
  }

  exportsOf(file: string): Map<string, ts.Symbol> {
    const module = this.checker.getSymbolAtLocation(this.program.getSourceFile(file)!)!;
    return new Map(this.checker.getExportsOfModule(module).map((each) => [each.name, this.resolved(each)]));
  }

  describe(name: string, symbol: ts.Symbol): Described {
    const declarations = symbol.declarations!;
    const [first] = declarations;
    const plain = { comment: commentOf(first), calls: [], isFunction: false, fields: [], methods: new Map() };
    const calls = this.callsOf(name, declarations);
    if (calls.length > 0) return { ...plain, comment: '', calls, isFunction: true };
    const declared = (signature: string, ...nodes: readonly ts.Node[]): Call[] => [
      { signature, comment: '', mentions: this.mentionsIn(nodes) },
    ];
    if (ts.isVariableDeclaration(first))
      return { ...plain, calls: declared(`const ${name} = ${textOf(first.initializer!)}`) };
    if (ts.isTypeAliasDeclaration(first) && !this.isComputedRecord(first))
      return {
        ...plain,
        calls: declared(`type ${name}${textOf(first).replace(/^[^]*?type \w+|;$/g, '')}`, first.type),
      };
    const type = first as ts.ClassDeclaration | ts.InterfaceDeclaration;
    const isClass = ts.isClassDeclaration(type);
    // An interface shows its inherited members too, so that all options of a call are in one place.
    const bases = isClass
      ? (type.heritageClauses ?? []).filter(({ token }) => token === ts.SyntaxKind.ExtendsKeyword)
      : [];
    const head = [`class ${name}${typeParametersOf(type)}`, ...bases.map(textOf)];
    const saysMore = isClass && (bases.length > 0 || type.typeParameters !== undefined);
    const [base] = this.mentionsIn(bases);
    return {
      ...plain,
      base,
      calls: saysMore ? declared(head.join(' '), ...bases) : [],
      ...this.membersOf(symbol, isClass),
    };
  }

  /** A message's type is computed from its table of fields, so its source tells a reader nothing. */
  private isComputedRecord({ type }: ts.TypeAliasDeclaration): boolean {
    return ts.isTypeReferenceNode(type) && type.typeName.getText() === 'Decoded';
  }

  private membersOf(symbol: ts.Symbol, isClass: boolean): Pick<Described, 'fields' | 'methods'> {
    const { checker } = this;
    const all = isClass
      ? [...symbol.exports!.values(), ...symbol.members!.values()]
      : checker.getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol));
    const fields: Field[] = [];
    const methods = new Map<string, Call[]>();
    for (const member of all) {
      // Some fields of a computed type have no declaration.
      const first = member.declarations?.[0];
      if (!(member.flags & ts.SymbolFlags.ClassMember) || (first && !isPublic(first))) continue;
      if (member.name === 'prototype' || member.name.startsWith('__') || NEST_HOOK.test(member.name)) continue;
      if (INTERNAL_MEMBERS.has(`${symbol.name}.${member.name}`)) continue;
      if (first && (ts.isMethodDeclaration(first) || ts.isMethodSignature(first))) {
        const isStatic = (ts.getCombinedModifierFlags(first) & ts.ModifierFlags.Static) !== 0;
        methods.set(member.name, this.callsOf(`${isStatic ? 'static ' : ''}${member.name}`, member.declarations!));
        continue;
      }
      const type = (first as ts.PropertySignature | undefined)?.type;
      fields.push({
        name: member.name + (member.flags & ts.SymbolFlags.Optional ? '?' : ''),
        type: type === undefined ? this.inferred(checker.getTypeOfSymbol(member)) : textOf(type),
        comment: first ? commentOf(first) : '',
        mentions: this.mentionsIn([type]),
      });
    }
    return { fields, methods };
  }

  private callsOf(name: string, declarations: readonly ts.Declaration[]): Call[] {
    return declarations.flatMap((declaration) => {
      const call = ts.isVariableDeclaration(declaration)
        ? this.checker.getTypeAtLocation(declaration).getCallSignatures().at(-1)?.declaration
        : declaration;
      if (call === undefined || !ts.isFunctionLike(call) || ts.isJSDocSignature(call)) return [];
      // The body of an overloaded function has a signature that nobody can call.
      if (declarations.length > 1 && (call as ts.FunctionDeclaration).body !== undefined) return [];
      const parameters = call.parameters.map((each) => this.parameterOf(each));
      const head = name + typeParametersOf(call);
      const result =
        call.type === undefined
          ? this.inferred(this.checker.getSignatureFromDeclaration(call)!.getReturnType())
          : textOf(call.type);
      const line = `${head}(${parameters.join(', ')}): ${result}`;
      const lines = parameters.map((each) => `  ${each.replaceAll('\n', '\n  ')},\n`).join('');
      const fits = parameters.length === 0 || (line.length <= SIGNATURE_COLUMNS_MAX && !line.includes('\n'));
      const mentions = this.mentionsIn([...call.parameters.map(({ type }) => type), call.type]);
      return [{ signature: fits ? line : `${head}(\n${lines}): ${result}`, comment: commentOf(declaration), mentions }];
    });
  }

  private parameterOf(parameter: ts.ParameterDeclaration): string {
    const { name, type, dotDotDotToken, questionToken, initializer } = parameter;
    const shown = `${dotDotDotToken ? '...' : ''}${ts.isIdentifier(name) ? name.text : 'options'}`;
    const typeText = type === undefined ? this.inferred(this.checker.getTypeAtLocation(parameter)) : textOf(type);
    if (initializer !== undefined && ts.isLiteralExpression(initializer)) return `${shown} = ${initializer.getText()}`;
    return `${shown}${questionToken || initializer ? '?' : ''}: ${typeText}`;
  }

  private inferred(type: ts.Type): string {
    const { checker } = this;
    const text = checker.typeToString(type, undefined, ts.TypeFormatFlags.NoTruncation);
    if (!text.includes('Codec<')) return text.replace(/readonly (?=\w+\??:)/g, '');
    // A nested message is shown by the names of its fields.
    if (type.isUnion()) return type.types.map((each) => this.inferred(each)).join(' | ');
    if (checker.isArrayType(type)) return `${this.inferred(type.getNumberIndexType()!)}[]`;
    return `{ ${type
      .getProperties()
      .map(({ name }) => name)
      .join(', ')} }`;
  }

  /** The types of this repository that the nodes name. */
  private mentionsIn(nodes: readonly (ts.Node | undefined)[]): ts.Symbol[] {
    const found = new Set<ts.Symbol>();
    const visit = (node: ts.Node): void => {
      const name = ts.isTypeReferenceNode(node)
        ? node.typeName
        : ts.isExpressionWithTypeArguments(node) && node.expression;
      const symbol = name ? this.checker.getSymbolAtLocation(name) : undefined;
      if (symbol !== undefined) found.add(this.resolved(symbol));
      node.forEachChild(visit);
    };
    for (const node of nodes) if (node !== undefined) visit(node);
    return [...found].filter(
      ({ flags, declarations }) =>
        !(flags & ts.SymbolFlags.TypeParameter) && declarations?.[0]?.getSourceFile().isDeclarationFile === false,
    );
  }

  private resolved(symbol: ts.Symbol): ts.Symbol {
    return symbol.flags & ts.SymbolFlags.Alias ? this.checker.getAliasedSymbol(symbol) : symbol;
  }
}
