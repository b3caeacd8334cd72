import { dirname } from 'node:path';
import { createPath } from '#storage';
import type { SimulatedDisk } from '../../../../libs/storage/src/testing/index.js';
import type { Simulation } from '../simulation.js';

/** The files of a data directory, by their paths within it. */
export type Image = ReadonlyMap<string, Buffer>;

const META = 'group-0{10}';
const PARTITION = String.raw`group-(?!0{10})[\d-]+`;

/** Each kind of file that a data directory may have. A file is of the first kind that matches. */
const FILES: Readonly<Record<string, string>> = {
  'node.meta': String.raw`node\.meta`,
  runs: 'runs',
  'log-ends': 'log-ends',
  'hosted-views': 'hosted-views',
  journal: String.raw`journal/[^/]+\.journal`,
  'metadata-state': `${META}/state`,
  'metadata-segment': String.raw`${META}/\d+\.log`,
  state: `${PARTITION}/state`,
  segment: String.raw`${PARTITION}/\d+\.log`,
  index: String.raw`group-[^/]+/\d+\.(time)?index`,
  checkpoint: String.raw`group-[^/]+/\d+\.checkpoint`,
  snapshot: String.raw`snapshots/[^/]+/[^/]+/\d+\.snap`,
  note: String.raw`snapshots/[^/]+/[^/]+/\d+\.json`,
  cache: 'cache/.+',
  unfinished: String.raw`.+\.tmp`,
};

const FOLDERS: Readonly<Record<string, string>> = {
  'metadata-folder': META,
  'log-folder': PARTITION,
  'journal-folder': 'journal',
  'snapshots-folder': 'snapshots',
  'topic-folder': 'snapshots/[^/]+',
  'view-folder': 'snapshots/[^/]+/[^/]+',
  'cache-folder': 'cache',
};

export const KINDS = Object.keys({ ...FILES, ...FOLDERS });
export const HARMS = ['damaged', 'truncated', 'removed', 'older'] as const;
export type Harm = (typeof HARMS)[number];

const kindOf = (path: string): string => {
  const kind = Object.keys(FILES).find((name) => new RegExp(`^${FILES[name]}$`).test(path));
  if (kind === undefined)
    throw new Error(`${path} is of an unknown kind: add it to file-faults.ts and to docs/backup.md`);
  return kind;
};

/** Returns the files or folders of a kind. @throws if the image has a file of no known kind */
export const placesOf = (image: Image, kind: string): string[] => {
  const paths = [...image.keys()];
  if (kind in FILES) return paths.filter((path) => kindOf(path) === kind);
  return [...new Set(paths.flatMap((path) => new RegExp(`^${FOLDERS[kind]}(?=/)`).exec(path)?.[0] ?? []))];
};

export const imageOf = (disk: SimulatedDisk, dataDir: string): Image =>
  new Map(disk.files().map((path) => [path.slice(dataDir.length + 1), disk.contents(path)]));

/** Replaces all contents of a disk that is down, and turns it on. */
export const install = (disk: SimulatedDisk, dataDir: string, image: Image): void => {
  disk.replace();
  disk.restart();
  for (const [name, bytes] of image) {
    const path = `${dataDir}/${name}`;
    createPath(disk, dirname(path));
    const file = disk.openSync(path, { create: true });
    file.writeSync(bytes, 0);
    file.closeSync();
  }
};

const within = (image: Image, place: string): [string, Buffer][] =>
  [...image].filter(([path]) => `${path}/`.startsWith(`${place}/`));

/** Preallocated zeros fill most of a segment, and harm to them would prove little. */
const usedLengthOf = (bytes: Buffer): number => bytes.findLastIndex((byte) => byte !== 0) + 1;

export interface FileFault {
  /** A file, or a folder, in which every file is harmed. */
  readonly place: string;
  readonly harm: Harm;
}

/** Returns the image with the fault. `older` is an earlier image of the same directory. */
export const withFault = (
  simulation: Simulation,
  { newest, older }: { readonly newest: Image; readonly older: Image },
  { place, harm }: FileFault,
): Image => {
  const image = new Map(newest);
  for (const [path, bytes] of within(newest, place)) {
    const position = Math.floor(simulation.upTo(usedLengthOf(bytes)));
    if (harm === 'damaged') {
      const damaged = Buffer.from(bytes);
      damaged[position] ^= 1 << Math.floor(simulation.upTo(8));
      image.set(path, damaged);
    } else if (harm === 'truncated') image.set(path, bytes.subarray(0, position));
    else image.delete(path);
  }
  if (harm !== 'older') return image;
  for (const [path, bytes] of within(older, place)) image.set(path, bytes);
  if (!newest.has(place) || older.has(place)) return image;
  // The file had another name then, so it gets the bytes of its predecessor.
  const predecessor = within(older, dirname(place)).findLast(([path]) => kindOf(path) === kindOf(place));
  return predecessor === undefined ? image : image.set(place, predecessor[1]);
};
