import * as fs from 'node:fs';
import * as common from '@nestjs/common';
import { transformSync } from '@swc/core';
import * as zod from 'zod';
import * as client from '#client';
import * as nest from '#client/nest';
import * as views from '#views/package';

const COMPILER = {
  swcrc: false,
  module: { type: 'commonjs' },
  jsc: {
    target: 'es2022',
    parser: { syntax: 'typescript', decorators: true },
    transform: { legacyDecorator: true, decoratorMetadata: true },
  },
} as const;

/** Returns a `require` for the unchanged files of examples/shop/src. They get this build as their package, and `env` as their environment. */
export const shopModules = (env: Readonly<Record<string, string>>): ((name: string) => any) => {
  const loaded: Record<string, object> = {
    'node:fs': fs,
    '@nestjs/common': common,
    zod,
    tideline: client,
    'tideline/nest': nest,
    'tideline/views': views,
  };
  const load = (name: string): object => {
    if (name in loaded) return loaded[name];
    const { code } = transformSync(fs.readFileSync(`examples/shop/src/${name.replace(/js$/, 'ts')}`, 'utf8'), COMPILER);
    new Function('exports', 'require', 'process', code)((loaded[name] = {}), load, { env });
    return loaded[name];
  };
  return load;
};
