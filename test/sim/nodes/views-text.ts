import { createHash } from 'node:crypto';
import { compileFunction } from 'node:vm';
import { transformSync } from '@swc/core';
import * as zod from 'zod';
import type { LoadedDeclarations } from '#view-files';
import { DerivedDefinition, declarationsAmong, noteCodeKey, topicsOf } from '#views';
import * as views from '#views/package';

/** Runs the text of a file for `--views`, and returns its exports. It may import only `tideline/views` and `zod`. */
export const namedExportsOf = (text: string): Record<string, unknown> => {
  const { code } = transformSync(text, {
    swcrc: false,
    jsc: { parser: { syntax: 'typescript', decorators: true }, transform: { legacyDecorator: true }, target: 'es2022' },
    module: { type: 'commonjs', noInterop: true },
  });
  const exports = {};
  compileFunction(code, ['exports', 'require'])(exports, (name: string) => (name === 'zod' ? zod : views));
  return exports;
};

export const exportsOf = (text: string): unknown[] => Object.values(namedExportsOf(text));

/** Returns the text as a node gets it from `--views`, so that its views can be stored. The key of each declaration covers the whole text. */
export const viewFilesOf = (text: string): LoadedDeclarations => {
  const declarations = declarationsAmong(exportsOf(text));
  const codeHash = createHash('sha256').update(text).digest('hex');
  for (const each of [...declarations.definitions, ...topicsOf(declarations).values()])
    noteCodeKey(each instanceof DerivedDefinition ? each.step : each, { parts: { 'its code': codeHash } });
  return { ...declarations, codeHash };
};
