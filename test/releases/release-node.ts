import { existsSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import { startNodeProcess, type NodeProcess } from '../support/test-process.js';

export interface ReleaseNode extends NodeProcess {
  /** Sends a request with an optional JSON body, and returns the parsed answer. @throws (rejects) unless the status is 2xx */
  ask(method: string, path: string, body?: object): Promise<Record<string, never>>;
}

export const askNode =
  (url: string): ReleaseNode['ask'] =>
  async (method, path, body) => {
    const json = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(url + path, { method, ...json });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return (text === '' ? {} : JSON.parse(text)) as Record<string, never>;
  };

/** Starts a program that runs a node, on free ports, and resolves when the node is ready. */
export const startReleaseNode = async (program: readonly string[]): Promise<ReleaseNode> => {
  const node = await startNodeProcess(program);
  return { ...node, ask: askNode(node.url) };
};

/** Returns an option of Node by which a program's wall clock shows this time now, and goes on from there. */
export const clockAt = (time: string): string =>
  `--import=data:text/javascript,const { now } = Date; Date.now = () => now() + ${Date.parse(time) - Date.now()};`;

/** Writes an application's file of views, which may import zod, and returns its path. */
export const writeViewsFile = (folder: string, text: string): string => {
  const path = join(folder, 'views.ts');
  const zod = join(folder, 'node_modules/zod');
  mkdirSync(dirname(zod), { recursive: true });
  if (!existsSync(zod)) symlinkSync(resolve('node_modules/zod'), zod, 'junction');
  writeFileSync(path, text);
  return path;
};

/** Returns the bytes of a data directory's files with this ending as one text, in the order of their paths. */
export const textOfFiles = (dataDir: string, ending: string): string =>
  readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .toSorted()
    .map((name) => readFileSync(join(dataDir, name), 'latin1'))
    .join('');

/** Returns the positions in PostgreSQL's log that the intake has saved, oldest first. No API shows them, so they come from the files. */
export const savedPositions = (dataDir: string): number[] =>
  [...textOfFiles(dataDir, '.log').matchAll(/postgres\/progress.*?"position":(\d+)/gs)].map(([, position]) =>
    Number(position),
  );

const copyFiles = (from: string, to: string, convert: (name: string, bytes: Buffer) => [string, Buffer]): void => {
  for (const entry of readdirSync(from, { recursive: true, withFileTypes: true })) {
    // A file manager leaves hidden files in the folders that it shows.
    if (!entry.isFile() || entry.name.startsWith('.')) continue;
    const source = join(entry.parentPath, entry.name);
    const [name, bytes] = convert(relative(from, source), readFileSync(source));
    mkdirSync(dirname(join(to, name)), { recursive: true });
    writeFileSync(join(to, name), bytes);
  }
};

/** Copies a folder, and compresses each file with Brotli. */
export const pack = (folder: string, stored: string): void =>
  copyFiles(folder, stored, (name, bytes) => [`${name}.br`, brotliCompressSync(bytes)]);

export const unpack = (stored: string, folder: string): void =>
  copyFiles(stored, folder, (name, bytes) => [name.slice(0, -'.br'.length), brotliDecompressSync(bytes)]);
