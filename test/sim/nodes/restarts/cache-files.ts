import { FrameReader } from '#maps';
import type { CacheHead, SourcePosition } from '../../../../apps/materializer/src/snapshots/cache-folder.js';
import { FOLDER } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

export const cacheOf = ({ name }: SeededNode): string => `${FOLDER}/${name}/cache`;

export const cacheFilesOf = (node: SeededNode, suffix = ''): string[] =>
  node.disk.files(suffix).filter((path) => path.startsWith(`${cacheOf(node)}/`));

/** Returns null if the file's first frame cannot be read. */
const headOf = ({ disk }: SeededNode, path: string): CacheHead | null => {
  try {
    const reader = new FrameReader();
    reader.add(disk.contents(path));
    return JSON.parse(reader.next()!.toString()) as CacheHead;
  } catch {
    return null;
  }
};

/** Returns the node's snapshots of this source from which a start can reach the file at `path`. */
const snapshotsBefore = ({ name, disk }: SeededNode, path: string, position: SourcePosition): string[] => {
  const folder = `${FOLDER}/${name}/snapshots/${position.topicId}/${position.view}-${position.partition}/`;
  return disk.files('.snap').filter((snapshot) => {
    const offset = snapshot.startsWith(folder) ? Number.parseInt(snapshot.slice(folder.length), 10) : Infinity;
    return path.endsWith('.indexes') ? offset === position.offset : offset <= position.offset;
  });
};

/** Returns the files that are older than all snapshots of a source, are unfinished, or have no head. Each may have erased values. */
export const strayFilesOf = (node: SeededNode): string[] =>
  cacheFilesOf(node).filter((path) => {
    const head = path.endsWith('.tmp') ? null : headOf(node, path);
    return head?.positions.some((each) => each.offset > 0 && snapshotsBefore(node, path, each).length === 0) ?? true;
  });

/** Returns the texts of this pattern that a file of indexes has, although its snapshot lacks them. */
export const erasedTextsOf = (node: SeededNode, pattern: RegExp): string[] =>
  cacheFilesOf(node, '.indexes').flatMap((path) => {
    const head = headOf(node, path);
    const [snapshot] = head === null ? [] : snapshotsBefore(node, path, head.positions[0]);
    if (snapshot === undefined) return [];
    const textsIn = (file: string): string[] => node.disk.contents(file).toString('latin1').match(pattern) ?? [];
    const kept = new Set(textsIn(snapshot));
    return textsIn(path).flatMap((text) => (kept.has(text) ? [] : `${text} in ${path}`));
  });
