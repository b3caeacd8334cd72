import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Findings } from '../final-checks.js';
import type { LifeNode } from '../life/nodes.js';
import { PROBE_PORT, type ProcessSample } from './probe-port.js';
import { trendOf, type Trend } from './trend.js';

export interface Sample extends ProcessSample {
  /** The bytes of the data directory's files. */
  readonly disk: number;
  /** The number of its files and folders. */
  readonly files: number;
  /** The number of series in `/metrics`. */
  readonly metrics: number;
}

type Measure = Exclude<keyof Sample, 'cpuMs'>;

const KIB = 1024;

/** The unit in which each measure is shown, and the rise of its floor from one quarter to the next that counts as noise, in that unit. */
const MEASURES: Readonly<Record<Measure, { readonly unit: 'KiB' | ''; readonly noise: number }>> = {
  heap: { unit: 'KiB', noise: 384 },
  buffers: { unit: 'KiB', noise: 256 },
  resident: { unit: 'KiB', noise: 16 * KIB },
  descriptors: { unit: '', noise: 4 },
  timers: { unit: '', noise: 4 },
  disk: { unit: 'KiB', noise: KIB },
  files: { unit: '', noise: 8 },
  metrics: { unit: '', noise: 8 },
};
const NAMES = Object.keys(MEASURES) as readonly Measure[];

const valueIn = (sample: Sample, measure: Measure): number =>
  Math.round(sample[measure] / (MEASURES[measure].unit === 'KiB' ? KIB : 1));

/** Returns the size of each file and folder below the folder, with 0 for a folder. The node may delete any of them meanwhile. */
const sizesBelow = (folder: string): number[] => {
  try {
    return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name);
      return entry.isDirectory() ? [0, ...sizesBelow(path)] : (statSync(path, { throwIfNoEntry: false })?.size ?? []);
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
};

const textAt = async (url: string): Promise<string> => {
  const answer = await fetch(url, { headers: { connection: 'close' } });
  if (!answer.ok) throw new Error(`${url} answers ${answer.status}`);
  return answer.text();
};

export const sampleOf = async (node: LifeNode): Promise<Sample> => {
  const metrics = await textAt(`http://${node.httpAddress}/metrics`);
  const ofProcess = JSON.parse(await textAt(`http://${node.addressAt(PROBE_PORT)}/`)) as ProcessSample;
  const sizes = sizesBelow(node.dataDir);
  return {
    ...ofProcess,
    disk: sizes.reduce((sum, size) => sum + size, 0),
    files: sizes.length,
    metrics: metrics.split('\n').filter((line) => /^\w/.test(line)).length,
  };
};

/** Makes the node write `NAME-MOMENT.heapsnapshot` beside its data directory. The node stands still for some seconds. */
export const saveHeap = (node: LifeNode, moment: 'half' | 'end'): Promise<string> =>
  textAt(`http://${node.addressAt(PROBE_PORT)}/heap/${moment}`);

export const lineOf = (sample: Sample): string =>
  NAMES.map((measure) => `${measure} ${valueIn(sample, measure)} ${MEASURES[measure].unit}`.trim()).join(' · ');

export interface NodeTrend extends Trend {
  readonly node: string;
  readonly measure: Measure;
}

/** Returns the trend of each measure on each node, given the samples by the node's name. */
export const trendsOf = (samples: ReadonlyMap<string, readonly Sample[]>): NodeTrend[] =>
  NAMES.flatMap((measure) =>
    [...samples].map(([node, ofNode]) => {
      const values = ofNode.map((sample) => valueIn(sample, measure));
      return { node, measure, ...trendOf(values, MEASURES[measure].noise) };
    }),
  );

const row = (name: string, node: string, cells: readonly (string | number)[]): string =>
  name.padEnd(16) + node.padEnd(8) + cells.map((cell) => String(cell).padStart(11)).join('');

export const tableOf = (trends: readonly NodeTrend[]): string =>
  [
    row('lowest sample', '', ['quarter 1', 'quarter 2', 'quarter 3', 'quarter 4', 'noise', 'trend']),
    ...trends.map(({ node, measure, floors, isGrowing }) => {
      const { unit, noise } = MEASURES[measure];
      return row(`${measure} ${unit}`, node, [...floors, noise, isGrowing ? 'GROWS' : 'level']);
    }),
  ].join('\n');

export const growthIn = (trends: readonly NodeTrend[]): Findings =>
  trends
    .filter(({ isGrowing }) => isGrowing)
    .map(({ node, measure, floors }) => `${node}, ${measure}: ${floors.join(', ')} ${MEASURES[measure].unit}`.trim());
