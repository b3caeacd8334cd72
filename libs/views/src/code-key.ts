/**
 * Stands for everything that decides the results of a declaration's functions. A node uses a stored view or index only if its key is
 * the same as when it was stored.
 *
 * `parts` has a hash for each ingredient, under a phrase that completes "… has changed", such as `its code` or `the environment variable
 * RATE`. If the ingredients cannot be listed, `whyNone` has a sentence such as `its code uses node:fs`, and nothing is stored.
 */
export type CodeKey = { readonly parts: Readonly<Record<string, string>> } | { readonly whyNone: string };

const keys = new WeakMap<object, CodeKey>();

/** `declaration` is the last step of a derived view, the definition of a projection or a stream, or a declared topic. */
export const noteCodeKey = (declaration: object, key: CodeKey): void => void keys.set(declaration, key);

/** Returns null unless a file of `--views` exports the declaration. */
export const codeKeyOf = (declaration: object): CodeKey | null => keys.get(declaration) ?? null;
