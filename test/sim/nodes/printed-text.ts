/* Gives the text of a views file the code prints that a real node finds by analysing its files. */
import { createHash } from 'node:crypto';
import { parseSync } from '@swc/core';
import type { LoadedDeclarations } from '#view-files';
import {
  DerivedDefinition,
  StreamDefinition,
  codeKeyOf,
  declarationsAmong,
  noteCodeKey,
  withImplied,
  type CodePrint,
} from '#views';
import { namedExportsOf } from './views-text.js';

/** The options of a view that do not decide its states. */
const OUTSIDE_OF_STATES = ['version', 'migrate', 'by'];

interface SyntaxNode {
  readonly type?: string;
  readonly value?: string;
  readonly key?: SyntaxNode;
  readonly properties?: readonly SyntaxNode[];
}

interface Statement {
  /** The name that it declares. */
  readonly name: string;
  readonly mentions: ReadonlySet<string>;
  /** Its syntax, without positions. */
  readonly whole: string;
  readonly own: string;
}

export const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32);

const isPosition = (field: string): boolean => ['start', 'end', 'ctxt'].includes(field);

/** A view's options are told from other objects by their `name`. */
const withoutOptions = (node: SyntaxNode | null): unknown =>
  node?.properties?.some(({ key }) => key?.value === 'name') === true
    ? node.properties.filter(({ key }) => !OUTSIDE_OF_STATES.includes(key?.value ?? ''))
    : node;

const statementsOf = (text: string): Statement[] =>
  parseSync(text, { syntax: 'typescript', decorators: true }).body.flatMap((item) => {
    const declaration = item.type === 'ExportDeclaration' ? item.declaration : item;
    if (declaration.type !== 'ClassDeclaration' && declaration.type !== 'VariableDeclaration') return [];
    const id = ('identifier' in declaration ? declaration.identifier : declaration.declarations[0].id) as SyntaxNode;
    const mentions = new Set<string>();
    const whole = JSON.stringify(declaration, (field, node: SyntaxNode | null) => {
      if (node?.type === 'Identifier') mentions.add(node.value!);
      return isPosition(field) ? undefined : node;
    });
    const own = JSON.stringify(declaration, (field, node: SyntaxNode | null) =>
      isPosition(field) || node === id ? undefined : withoutOptions(node),
    );
    return { name: id.value!, mentions, whole, own };
  });

const printOf = (statement: Statement, all: readonly Statement[]): CodePrint => {
  const reached = new Set([statement]);
  for (const { mentions } of reached) for (const each of all) if (mentions.has(each.name)) reached.add(each);
  const whole = hashOf(Array.from(reached, (each) => each.whole).join());
  return { whole, isComplete: true, own: hashOf(statement.own), topics: {} };
};

const holderOf = (declared: object): object => {
  if (declared instanceof StreamDefinition) return declared.stream;
  return declared instanceof DerivedDefinition ? declared.step : declared;
};

/**
 * Returns the text as a node with `--deploys` gets it. A declaration has changed if its statement has, or one that it names. The change is
 * harmless unless its own statement has other code, so the text must share no function between statements.
 */
export const printedFilesOf = (text: string): LoadedDeclarations => {
  const statements = statementsOf(text);
  const exported = Object.entries(namedExportsOf(text)).map(([name, value]) => {
    const { definitions, topics } = declarationsAmong([value]);
    const statement = statements.find((each) => each.name === name)!;
    const print = printOf(statement, statements);
    const key = { parts: { 'its code': print.whole }, print };
    for (const each of [...definitions, ...topics]) noteCodeKey(holderOf(each), key);
    // A stream that nobody exports runs because this view reads it.
    for (const each of withImplied(definitions).map(holderOf)) if (codeKeyOf(each) === null) noteCodeKey(each, key);
    return { definitions, topics };
  });
  return {
    definitions: exported.flatMap(({ definitions }) => definitions),
    topics: exported.flatMap(({ topics }) => topics),
    codeHash: hashOf(text),
  };
};
