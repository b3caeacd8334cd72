import type { CodePrint } from './code-print.js';
import { PartialAggregates } from './derived/partials.js';
import { StreamDefinition } from './streams/stream-definition.js';

/**
 * Stands for everything that decides the results of a declaration's functions. A node uses a stored view or index only if its key is
 * the same as when it was stored.
 *
 * `parts` has a hash for each ingredient, under a phrase that completes "… has changed", such as `its code` or `the package
 * dayjs`. If the ingredients cannot be listed, `whyNone` has a sentence such as `its code uses node:fs`, and nothing is stored. Either way,
 * `print` has what is the same in all processes with this code.
 */
export type CodeKey = (
  | { readonly parts: Readonly<Record<string, string>>; readonly variables?: CodeVariables }
  | { readonly whyNone: string }
) & { readonly print?: CodePrint };

/** The variables of the environment that the code has read. They are no `parts`, since each call of a function may read a further one. */
export interface CodeVariables {
  /** Returns a hash of each variable that was read so far, and of each of the `further` ones, by its name. */
  hashes(further: readonly string[]): Record<string, string>;
  /** Returns a phrase that completes "… has changed" for one of those names. */
  describe(name: string): string;
}

const keys = new WeakMap<object, CodeKey>();

/** `declaration` is the last step of a derived view or a stream, the definition of a projection or a stream, or a declared topic. */
export const noteCodeKey = (declaration: object, key: CodeKey): void => void keys.set(declaration, key);

/** Each plan makes its own definitions of aggregates and of implied streams, so these have the key of their last step. */
const lastStepOf = (declaration: object): object => {
  if (declaration instanceof StreamDefinition) return declaration.stream;
  return declaration instanceof PartialAggregates ? declaration.owner : declaration;
};

/** Returns null unless a file of `--views` exports the declaration, or a view that names it. */
export const codeKeyOf = (declaration: object): CodeKey | null =>
  keys.get(declaration) ?? keys.get(lastStepOf(declaration)) ?? null;

export const codePrintOf = (declaration: object): CodePrint | null => codeKeyOf(declaration)?.print ?? null;
