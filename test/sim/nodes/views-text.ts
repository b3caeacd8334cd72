import { compileFunction } from 'node:vm';
import { transformSync } from '@swc/core';
import * as zod from 'zod';
import * as views from '#views/package';

/** Runs the text of a file for `--views`, and returns its exports. It may import only `tideline/views` and `zod`. */
export const exportsOf = (text: string): unknown[] => {
  const { code } = transformSync(text, {
    swcrc: false,
    jsc: { parser: { syntax: 'typescript', decorators: true }, transform: { legacyDecorator: true }, target: 'es2022' },
    module: { type: 'commonjs', noInterop: true },
  });
  const exports = {};
  compileFunction(code, ['exports', 'require'])(exports, (name: string) => (name === 'zod' ? zod : views));
  return Object.values(exports);
};
