/**
 * TypeScript's CommonJS output, changed so that it can do what an ES module does:
 *
 *     import { a } from 'x'     const x_1 = (await LINKS.load("x")).exports
 *     import * as x from 'x'    const x = LINKS.namespace((await LINKS.load("x")).exports)     without esModuleInterop
 *     import('x')               LINKS.import('x')
 *     import.meta               LINKS.meta
 */
import type typescript from 'typescript';
import { LINKS } from '../view-code.js';

export const moduleSyntax = (ts: typeof typescript, hasInterop: boolean): typescript.CustomTransformers => {
  const { factory, SyntaxKind } = ts;
  const link = (name: string): typescript.Expression =>
    factory.createPropertyAccessExpression(factory.createIdentifier(LINKS), name);
  const call = (name: string, given: readonly typescript.Expression[]): typescript.Expression =>
    factory.createCallExpression(link(name), undefined, given);
  const isCallOf = (node: typescript.Node, name: string): node is typescript.CallExpression =>
    ts.isCallExpression(node) && ts.isIdentifier(node.expression) && node.expression.text === name;

  const inSource = (given: typescript.Node, context: typescript.TransformationContext): typescript.Node => {
    const node = ts.visitEachChild(given, (child) => inSource(child, context), context);
    if (ts.isMetaProperty(node) && node.keywordToken === SyntaxKind.ImportKeyword) return link('meta');
    const isImport = ts.isCallExpression(node) && node.expression.kind === SyntaxKind.ImportKeyword;
    return isImport ? call('import', node.arguments) : node;
  };

  const inImport = (given: typescript.Node, context: typescript.TransformationContext): typescript.Node => {
    const node = ts.visitEachChild(given, (child) => inImport(child, context), context);
    if (isCallOf(node, 'require'))
      return factory.createPropertyAccessExpression(
        factory.createAwaitExpression(call('load', node.arguments)),
        'exports',
      );
    return !hasInterop && isCallOf(node, '__importStar') ? call('namespace', node.arguments) : node;
  };

  const inOutput = (statement: typescript.Node, context: typescript.TransformationContext): typescript.Node => {
    const written = ts.getOriginalNode(statement);
    return ts.isImportDeclaration(written) || ts.isExportDeclaration(written)
      ? inImport(statement, context)
      : statement;
  };

  return {
    before: [(context) => (file) => ts.visitEachChild(file, (each) => inSource(each, context), context)],
    after: [(context) => (file) => ts.visitEachChild(file, (each) => inOutput(each, context), context)],
  };
};
