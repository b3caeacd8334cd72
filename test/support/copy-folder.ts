import { cpSync } from 'node:fs';

/** Without a filter, Node 22 copies in native code, which on Windows garbles paths that are not ASCII. */
export const copyFolder = (from: string, to: string): void => cpSync(from, to, { recursive: true, filter: () => true });
