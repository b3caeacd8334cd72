import { dirname, resolve } from 'node:path';
import { isWithin } from '../folders.js';

interface NestCompilerOptions {
  readonly webpack?: boolean;
  readonly builder?: string | { readonly type?: string };
  readonly plugins?: readonly unknown[];
}

/** The parts of `nest-cli.json` that choose the compiler. */
export interface NestSettings {
  readonly compilerOptions?: NestCompilerOptions;
  readonly projects?: Readonly<
    Record<string, { readonly root?: string; readonly compilerOptions?: NestCompilerOptions }>
  >;
}

/** Whether Nest compiles the project of a config with webpack and no plugin, as in a new monorepo. It then reads no other file's types. */
export const isTranspiledByNest = (
  settings: NestSettings,
  paths: { readonly settings: string; readonly config: string },
): boolean => {
  const own = Object.values(settings.projects ?? {}).find(({ root = '' }) =>
    isWithin(paths.config, resolve(dirname(paths.settings), root)),
  );
  const { webpack, builder, plugins = [] } = { ...settings.compilerOptions, ...own?.compilerOptions };
  return (
    (webpack === true || (typeof builder === 'string' ? builder : builder?.type) === 'webpack') && plugins.length === 0
  );
};
